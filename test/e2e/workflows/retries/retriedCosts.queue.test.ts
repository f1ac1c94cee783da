import { loop, post, retrySteps } from '../../../support/workflows/retrySteps';
import { call, chain, suspend } from '../../../support/workflows/shapes/steps';

/* The response cache in attempts that continue, also in sub-workflows. These tests need n8n 2.30. */

const { worker, run } = retrySteps();

test.concurrent.each([
  ['after its request', false],
  ['in the sub-workflow that made its request', true],
])(
  'each pass of a loop keeps its own response to the same prompt if a pass fails %s',
  async (_where, isCalled) => {
    let replies = 0;
    const pass: Parameters<typeof call>[1] = (made) => [
      chain(made, { answer: () => `${(replies += 1)}` }),
      made.append(post(made, 'Mail', [200, 503, 200, 503], '={{ [$json.text] }}')),
    ];
    const flow = await worker(`loop-${isCalled}`, (made) =>
      loop(made, 4, () => (isCalled ? call(made, pass) : pass(made))),
    );
    expect(await flow.run()).toMatchObject({
      state: 'done',
      effects: { End: 4 },
      paid: 4,
      usage: { calls: 4 },
    });
    expect(flow.bodies('Mail').join('').replace(/\D/g, '')).toBe('122334');
  },
);

test.concurrent('a sub-workflow that fails after a wait continues there', async () => {
  const task = await run('suspended', async (made) => {
    made.append(post(made, 'Mail'));
    await call(made, (inner) => [
      chain(inner),
      suspend(inner),
      inner.append(post(inner, 'Store', [503])),
    ]);
  });
  expect(task).toMatchObject({
    state: 'done',
    starts: ['Call'],
    effects: { Mail: 1, Store: 2 },
    paid: 1,
  });
});

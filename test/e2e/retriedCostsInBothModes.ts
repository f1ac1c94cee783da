import { readTask } from '../support/shapes';
import { editAndPublish } from '../support/shapes/publishedShape';
import { bareAgent, call, chain, chatModel, suspend } from '../support/shapes/steps';
import type { SharedMode } from '../support/sharedN8n';
import { until } from '../support/until';
import { CONTINUES, loop, post, retrySteps } from './retrySteps';

/** Tests the response cache and budgets in attempts that continue, also in sub-workflows. This needs n8n 2.30. */
export function testRetriedCosts(mode: SharedMode): void {
  const { world, node, worker, run } = retrySteps(mode);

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

  test.concurrent(
    'a sub-workflow that fails after a wait starts again, with its cached response',
    async () => {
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
    },
  );

  test.concurrent.each(['Chain 2', 'Call', 'Ask'])(
    'a task that a budget held in "%s" continues there once a higher limit is published',
    async (held) => {
      const queue = `held-${held.slice(0, 3)}`;
      const flow = await worker(
        queue,
        async (made) => {
          made.append(post(made, 'Mail'));
          if (held === 'Ask') {
            const agent = bareAgent(made);
            chatModel(made, agent, { answer: ({ toolResults }) => toolResults.join() });
            made.attach(node.callTool(await made.subWorkflow(chain)), agent, 'ai_tool');
          } else {
            chain(made);
            if (held === 'Call') await call(made, chain, CONTINUES);
            else chain(made);
          }
          made.append(post(made, 'Store', [], '={{ $json }}'));
        },
        { trigger: { budget: { maxCostPerDay: 0.1 } } },
      );
      await flow.send();
      await until(
        'The task is held',
        async () => (await readTask(world, queue, 'a')).waits_for === 'budget',
        120_000,
      );
      await editAndPublish(world, flow.id, 'Trigger', { budget: { maxCostPerDay: 5 } });
      const paid = held === 'Ask' ? 3 : 2;
      expect(await flow.ended()).toMatchObject({
        state: 'done',
        starts: [held],
        effects: { Mail: 1 },
        paid,
        usage: { calls: paid },
      });
      expect(flow.bodies('Store')).toEqual([expect.stringContaining('It is late.')]);
    },
  );
}

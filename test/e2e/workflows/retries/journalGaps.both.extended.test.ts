import { randomBytes } from 'node:crypto';

import {
  loop,
  mailAndStore,
  post,
  toolOf,
  HAS_ERROR_OUTPUT,
} from '../../../support/workflows/retrySteps';
import { core } from '../../../support/workflows/shapes/flow';
import {
  bareAgent,
  call,
  chatModel,
  resumeKey,
  suspend,
} from '../../../support/workflows/shapes/steps';
import { appendAll, ON_REQUEST, set, stepServices } from './stepServices';

/* The journal and n8n's saved execution stand in for each other. */

const { world, worker, run, runs, runAcross, journalOf, service } = stepServices();

const UNSAVED = { saveDataErrorExecution: 'none' };
type Task = Awaited<ReturnType<typeof run>>;
const gapsOf = ({ history }: Task) => history.flatMap(({ start }) => start?.may_repeat ?? []);

async function journalText(queue: string): Promise<string> {
  return JSON.stringify(await world.keys.client.hgetall((await journalOf(queue)) ?? ''));
}

test.concurrent(
  'a retry needs no saved execution, and Redis holds no output in the clear',
  async () => {
    const flow = await worker(
      'unsaved',
      (made) => [made.append(set('Secret', "{ iban: 'DE02120300' }")), mailAndStore(503)(made)],
      { trigger: ON_REQUEST, settings: UNSAVED },
    );
    const task = await runAcross(flow, 'unsaved', async () =>
      expect(await journalText('unsaved')).toMatch(/^(?!.*DE02120300).*"count"/s),
    );
    expect(task).toMatchObject({ state: 'done', effects: { Mail: 1 } });
    expect(gapsOf(task)).toEqual([]);
  },
);

const DAMAGES = {
  missing: (key: string) => world.keys.client.del(key),
  unreadable: (key: string) => world.keys.client.hset(key, '1', 'damaged'),
};

describe.each(Object.entries(DAMAGES))('if the journal is %s', (gap, damage) => {
  async function runDamaged(name: string, settings = {}) {
    const queue = `${gap}-${name}`;
    const flow = await worker(queue, mailAndStore(503), { trigger: ON_REQUEST, settings });
    return await runAcross(flow, queue, async () => damage((await journalOf(queue)) ?? ''));
  }

  test.concurrent("the steps come from n8n's saved execution", async () => {
    const task = await runDamaged('saved');
    expect([task.state, task.effects, gapsOf(task)]).toEqual([
      'done',
      { Mail: 1, Store: 2 },
      [gap],
    ]);
  });

  test.concurrent(
    'and there is no saved execution, the history says that steps may repeat',
    async () => {
      const task = await runDamaged('unsaved', UNSAVED);
      expect(task).toMatchObject({ state: 'done', starts: ['no_record'], effects: { Mail: 2 } });
      expect(task.history.find(({ start }) => start)?.start?.message).toContain(
        'Finished steps may repeat',
      );
    },
  );
});

test.concurrent(
  'output that exceeds the limit of the journal comes from the saved execution',
  async () => {
    const noise = randomBytes(9 * 1024 * 1024).toString('base64');
    const { ask, counts } = await service(() => [200, { noise }]);
    const task = await run(
      'large',
      (made) => [
        appendAll(made, ask('Load', 'GET', 'noise'), set('Size', '{ size: $json.noise.length }')),
        mailAndStore(429)(made),
      ],
      { settings: { saveDataSuccessExecution: 'none' } },
    );
    expect([task.state, task.effects, counts, gapsOf(task)]).toEqual([
      'done',
      { Mail: 1, Store: 2 },
      { noise: 1 },
      ['full'],
    ]);
  },
);

describe('with Store Input off', () => {
  const trigger = { storeInput: false };

  test.concurrent('Redis gets no output', async () => {
    const long = core('Long', 'set', 3.4, {
      mode: 'raw',
      jsonOutput: JSON.stringify({ text: randomBytes(20_000).toString('hex') }),
    });
    const flow = await worker('private', (made) => [made.append(long), mailAndStore(409)(made)], {
      trigger: { ...trigger, ...ON_REQUEST },
    });
    const task = await runAcross(flow, 'private', async () =>
      expect((await journalText('private')).length).toBeLessThan(10_000),
    );
    expect([task.state, task.effects, gapsOf(task)]).toEqual([
      'done',
      { Mail: 1, Store: 2 },
      ['not_stored'],
    ]);
  });

  test.concurrent(
    'a loop, a wait, a sub-workflow and an error output are kept over several attempts',
    async () => {
      const task = await run(
        'whole',
        async (made) => {
          suspend(made);
          await call(made, (inner) => inner.append(post(inner, 'Inner')));
          made.branch(
            made.append({ ...post(made, 'Log', [404]), ...HAS_ERROR_OUTPUT }),
            1,
            post(made, 'Alert'),
          );
          await loop(made, 3, () => made.append(post(made, 'Mail', [200, 503, 200, 409])));
        },
        { trigger },
      );
      expect([task.state, runs(resumeKey('whole')), task.effects]).toEqual([
        'done',
        1,
        { Inner: 1, Log: 1, Alert: 1, Mail: 5, End: 3 },
      ]);
      expect(task.failed_steps).toMatchObject([
        { kind: 'error_output', node: 'Log', http_status: 404 },
      ]);
    },
  );

  test.concurrent.each(['Agent', 'Tool'])(
    'an agent continues at its failed step in "%s"',
    async (failing) => {
      const task = await run(
        `agent-${failing}`,
        (made) => {
          const agent = bareAgent(made);
          chatModel(made, agent, {
            fault: { kind: 'status', status: 500, calls: failing === 'Agent' ? [3] : [] },
          });
          made.attach(
            toolOf(post(made, 'Tool', failing === 'Tool' ? [200, 429] : [])),
            agent,
            'ai_tool',
          );
        },
        {
          trigger: { ...trigger, meterRequests: false },
          provider: {
            toolCalls: ({ toolResults }) => (toolResults.length < 2 ? [{ arguments: {} }] : []),
          },
        },
      );
      expect(task).toMatchObject({
        state: 'done',
        starts: [failing],
        effects: { Tool: failing === 'Tool' ? 3 : 2 },
        paid: 3,
      });
    },
  );
});

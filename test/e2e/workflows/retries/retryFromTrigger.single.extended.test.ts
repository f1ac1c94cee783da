import { parallelCallers } from '../../../support/workflows/parallelCallers';
import { mailAndStore, post, retrySteps, TASK } from '../../../support/workflows/retrySteps';
import { MODE } from '../../../support/n8n/mode';
import type { Flow } from '../../../support/workflows/shapes';
import { ai, core } from '../../../support/workflows/shapes/flow';
import {
  agentWithDocuments,
  bareAgent,
  calculator,
  chatModel,
  insertDocuments,
} from '../../../support/workflows/shapes/steps';

const { world, node, worker, run, reaches, cli, hook } = retrySteps(MODE, 4);

describe('with Failed Node, a retry starts at the trigger', () => {
  test.concurrent.each<[string, string[], (made: Flow) => unknown, Parameters<typeof run>[2]]>([
    ['after a second 401', ['Store', 'unauthorized'], mailAndStore(401, 401), {}],
    ['if Retry From says so', [], mailAndStore(503), { trigger: { retryFrom: 'trigger' } }],
    ['in version 3', [], mailAndStore(503), { version: 3 }],
  ])('%s', async (what, starts, build, options) => {
    expect(await run(what.replaceAll(' ', '-'), build, options)).toMatchObject({
      state: 'done',
      starts,
      effects: { Mail: 2 },
    });
  });

  // With this backoff, the retry starts when the test asks for it.
  const trigger = { initialBackoffSeconds: 86_400, maxBackoffMinutes: 1440 };

  test.concurrent('if its payload has changed', async () => {
    const flow = await worker('changed', mailAndStore(503), { trigger });
    const store = node.task('Store', 'store', {
      resource: 'payload',
    });
    const dispatch = node.task('Send', 'dispatch', { queue: 'changed', ref: '={{ $json.claim }}' });
    const send = await hook('change', store, dispatch);
    const key = (await send()).key as string;
    await reaches('changed', key, 'retrying');
    const { client, prefix } = world.keys;
    const [payload = ''] = await client.keys(`${prefix}*:claim`);
    await client.hset(payload, 'content', '["new"]');
    await cli('queue', 'retry-now', 'changed', key);
    expect(await flow.ended(key)).toMatchObject({
      starts: ['other_content'],
      effects: { Mail: 2 },
    });
  });

  test.concurrent('after a day', async () => {
    const flow = await worker('expired', mailAndStore(503), { trigger });
    await flow.send();
    await reaches('expired', 'a', 'retrying');
    const at = new Date(Date.now() - 25 * 3_600_000).toISOString();
    const key = (await world.keys.tasks()).find((one) => one.endsWith('|expired}:task:a')) ?? '';
    const { history = '' } = await world.keys.hash(key);
    await world.keys.client.hset(key, 'history', history.replace(/"at":"[^"]+"/, `"at":"${at}"`));
    await cli('queue', 'retry-now', 'expired', 'a');
    expect(await flow.ended()).toMatchObject({ starts: ['expired'], effects: { Mail: 2 } });
  });

  const withStaticData = (name: string, code: string) =>
    core(name, 'code', 2, { jsCode: `const kept = $getWorkflowStaticData('global'); ${code}` });
  const keep = withStaticData('Keep', `kept.id = ${TASK}.task_id; return { id: kept.id }`);

  test.concurrent(
    "if a later node reads static data, which may be another task's by then",
    async () => {
      const flow = await worker(
        'static',
        (made) => [
          made.append(keep),
          mailAndStore(503)(made),
          made.append(withStaticData('Read', 'return { id: kept.id }')),
        ],
        { trigger },
      );
      await flow.send('a');
      await reaches('static', 'a', 'retrying');
      await flow.run('b');
      await cli('queue', 'retry-now', 'static', 'a');
      expect(await flow.ended('a')).toMatchObject({
        result: { id: 'a' },
        starts: ['unsaved_state'],
      });
    },
  );

  test.concurrent(
    'if a later node searches a Simple Vector Store, which another worker lacks',
    async () => {
      const task = await run('vectors', (made) => {
        insertDocuments(made);
        made.append(post(made, 'Store', [503]));
        agentWithDocuments(made, { vendor: 'completions' });
      });
      expect(task).toMatchObject({ state: 'done', starts: ['unsaved_state'] });
    },
  );

  test.concurrent('after a replay', async () => {
    const flow = await worker('replayed', mailAndStore(503, 503), { trigger: { maxAttempts: 2 } });
    await flow.run();
    await world.plain.waitForDepth('replayed.dead', 1);
    const replay = node.task('Replay', 'replay', {
      resource: 'deadLetter',
      queue: 'replayed',
      deadLetters: 'all',
    });
    await (
      await hook('replay', replay)
    )();
    await reaches('replayed', 'a', 'done');
    expect(await flow.ended()).toMatchObject({ starts: ['Store', 'replay'], effects: { Mail: 2 } });
  });
});

test.concurrent(
  'the tasks of a failed batch start again, and then continue on their own',
  async () => {
    const flow = await worker('batched', mailAndStore(503, 503, 503, 503), {
      trigger: { batchSize: 2, batchWaitMs: 60_000 },
    });
    const tasks = await Promise.all([flow.run('a'), flow.run('b')]);
    expect(tasks).toMatchObject(
      Array(2).fill({ state: 'done', starts: ['Store'], effects: { Mail: 4 } }),
    );
  },
);

test.concurrent(
  'version 3 continues at the failed node if Retry From says so, and still retries Respond to Webhook',
  async () => {
    const trigger = { retryFrom: 'failed_node', maxAttempts: 3 };
    const task = await run(
      'chosen',
      (made) => [mailAndStore(503)(made), made.append(parallelCallers(world).respond)],
      { version: 3, trigger },
    );
    expect(task).toMatchObject({
      reason: 'max_attempts_exceeded',
      starts: ['Store', 'other_error'],
    });
  },
);

describe('a retried chat reply is in the memory once', () => {
  const RESTARTS = { retryFrom: 'trigger' };

  test.concurrent.each([
    { what: 'in a conversation', trigger: { conversationFrom: 'routing_key', silenceSeconds: 0 } },
    { what: 'in version 3', version: 3 },
    { what: 'with a tool call', trigger: RESTARTS, hasTool: true },
    { what: 'with an older agent', trigger: RESTARTS, agent: 2.2 },
    { what: 'in Redis Chat Memory', trigger: RESTARTS, isInRedis: true },
    { what: 'if the model replies anew', trigger: { ...RESTARTS, meterRequests: false }, reply: 3 },
  ])('$what', async ({ what, hasTool, agent, isInRedis, reply = 1, ...options }) => {
    const queue = `chat-${what.replaceAll(' ', '-')}`;
    const prompts: string[] = [];
    const session = { sessionIdType: 'customKey', sessionKey: `${world.keys.prefix}:${queue}` };
    const data = { host: '127.0.0.1', port: world.redisServer.port };
    const memory = isInRedis
      ? {
          ...ai('Memory', 'memoryRedisChat', 1.5, session),
          credentials: {
            redis: await world.n8n.api.createCredential({ name: queue, type: 'redis', data }),
          },
        }
      : ai('Memory', 'memoryBufferWindow', 1.3, session);
    const flow = await worker(
      queue,
      (made) => {
        chatModel(made, bareAgent(made, agent), {
          vendor: 'completions',
          answer: ({ input }) => `Reply ${prompts.push(input)}`,
        });
        made.attach(memory, 'Agent', 'ai_memory');
        if (hasTool) calculator(made, 'Agent');
        made.append(post(made, 'Send', [500, 500]));
      },
      options,
    );
    const { starts } = await flow.run('first');
    if (what === 'in a conversation') expect(starts).toEqual(['Send', 'Send']);
    await flow.run('second', { text: 'Thanks' });
    const chats = prompts.map((one) => one.match(/Book a table|Reply \d|Thanks/g)?.join(', '));
    expect(chats).toEqual([
      ...Array<string>(reply).fill('Book a table'),
      `Book a table, Reply ${reply}, Thanks`,
    ]);
  });
});

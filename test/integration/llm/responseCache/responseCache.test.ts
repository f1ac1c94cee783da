import { cancelTask, stopTask, watchForStop } from '../../../../src';
import {
  type NodeOutcome,
  reportOutcome,
} from '../../../../src/engine/tasks/outcomes/reportOutcome';
import { readToken } from '../../../../src/base/redis/deliveryToken';
import type { LiveToken } from '../../../../src/base/domain/task';
import { type RedisClient, withRedis, type WithRedis } from '../../../../src/base/redis/client';
import {
  type CallNames,
  forgetAnswers,
  forgetSimilarPrompts,
  readAnswer,
  storeAnswer,
  TIMED_PREFIX,
} from '../../../../src/llm/responseCache/store';
import { failure, SOON } from '../../../support/engine/failingRuns';
import { eventually } from '../../../support/time/until';
import { TestHost, useServers, type RunningConsumer } from '../../../support/engine/world';

const world = useServers();

const inRedis: WithRedis = (act) => withRedis(world.redis, act);
const named = (exact: string, similar = `~${exact}`): CallNames => ({ exact, similar });

async function running(attempts = 5): Promise<RunningConsumer> {
  const retry = { ...SOON, attempts };
  const consumer = await world.consume({ retry }, new TestHost(() => undefined));
  await world.plain.publish('work', { task_id: 'a', intent: 'extract' }, { messageId: 'm1' });
  await consumer.host.started(1);
  return consumer;
}

function tokenOf({ host }: RunningConsumer, run: number): LiveToken {
  const token = readToken(host.runs[run]?.items[0]?.swarm.delivery);
  if (token.test) throw new Error('Expected a live delivery token, but got a test token');
  return token;
}

/**
 * Fails a run, waits for the retry, and returns the delivery token of the retry.
 *
 * @param count the 1-based number of the run to fail; defaults to the latest run
 */
async function failOnce(
  consumer: RunningConsumer,
  count = consumer.host.runs.length,
): Promise<LiveToken> {
  const { host } = consumer;
  host.runs[count - 1]?.end(failure());
  await host.started(count + 1);
  return tokenOf(consumer, count);
}

const read = async (token: LiveToken, names: CallNames) =>
  (await readAnswer(inRedis, token, names)).answer;
const answerKeys = async () => (await world.keys.keys()).filter((key) => key.includes(':answers:'));

test('a retry looks up a cached response by exact prompt first, then by similar prompt', async () => {
  const consumer = await running();
  const first = tokenOf(consumer, 0);
  await storeAnswer(inRedis, first, named('one', '~1'), 'first\nanswer');
  await storeAnswer(inRedis, first, named('two', '~2'), 'second');
  expect(await read(first, named('one'))).toBeUndefined();
  const second = await failOnce(consumer);
  expect(await read(second, named('one', '~2'))).toBe('first\nanswer');
  expect(await read(second, named('new', '~2'))).toBe('second');
  expect(await read(second, named('new', '~new'))).toBeUndefined();
  await forgetAnswers(inRedis, second, [named('two')]);
  expect(await read(second, named('new', '~2'))).toBeUndefined();
  // The first run has lost its lease on the task, so this write must be ignored.
  await storeAnswer(inRedis, first, named('late'), 'late');
  expect(await read(second, named('late'))).toBeUndefined();
});

test('a cached response is found even if the event loop is blocked for longer than the lookup timeout', async () => {
  const consumer = await running();
  await storeAnswer(inRedis, tokenOf(consumer, 0), named('one'), 'paid');
  const second = await failOnce(consumer);
  expect(await read(second, named('one'))).toBe('paid');
  // Block the event loop, as n8n does while it loads the code of a node.
  const stalling: WithRedis = (act) =>
    inRedis((redis) => {
      const sent = act(redis);
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1100);
      return sent;
    });
  expect(await readAnswer(stalling, second, named('one'))).toMatchObject({ answer: 'paid' });
});

test('after forgetSimilarPrompts, only the exact prompt matches a cached response', async () => {
  const consumer = await running();
  const first = tokenOf(consumer, 0);
  await storeAnswer(inRedis, first, named('at 8:00', 'now'), 'not in office hours');
  await forgetSimilarPrompts(inRedis, first);
  const second = await failOnce(consumer);
  expect(await read(second, named('at 9:00', 'now'))).toBeUndefined();
  expect(await read(second, named('at 8:00', 'now'))).toBe('not in office hours');
});

test('a cached response can be evicted using a similar prompt instead of the exact prompt', async () => {
  const consumer = await running();
  await storeAnswer(inRedis, tokenOf(consumer, 0), named('at 8:00', 'now'), 'not JSON');
  await forgetAnswers(inRedis, await failOnce(consumer), [named('at 8:01', 'now')]);
  expect(await read(await failOnce(consumer), named('at 8:02', 'now'))).toBeUndefined();
});

test('a key that ignores the time does not find a response that replaced its own', async () => {
  const consumer = await running();
  const names = named('at 8:00', `${TIMED_PREFIX}now`);
  await storeAnswer(inRedis, tokenOf(consumer, 0), names, 'Soon');
  const second = await failOnce(consumer);
  expect(await read(second, { ...names, exact: 'at 8:01' })).toBe('Soon');
  await storeAnswer(inRedis, second, { ...names, similar: '' }, 'At 8:05');
  expect(await read(await failOnce(consumer), { ...names, exact: 'at 8:01' })).toBeUndefined();
});

const failing = (error: object = {}): NodeOutcome => ({
  kind: 'fail',
  error: { name: 'Fail', message: 'no', ...error },
});
const LATER: NodeOutcome = { kind: 'retry_later', afterMs: 0, counts: false, message: 'later' };
const BUDGET_WAIT: NodeOutcome = { ...LATER, isFree: true };

test.each<[string, string, NodeOutcome[]]>([
  ['Fail', 'requested again', [failing()]],
  ['Retry Later', 'requested again', [LATER]],
  ['waiting for a budget', 'reused', [BUDGET_WAIT]],
  ['waiting for a budget and then running Task: Fail', 'reused', [BUDGET_WAIT, failing()]],
  [
    'Task: Fail with a rate limit error',
    'reused',
    [failing({ refusal: 'rate_limited', retryAfterMs: 1 })],
  ],
])(
  'when a task is retried after %s, the earlier LLM response is %s',
  async (_what, result, outcomes) => {
    const consumer = await running();
    const token = tokenOf(consumer, 0);
    await storeAnswer(inRedis, token, named('a'), 'paid');
    for (const outcome of outcomes) {
      // Reporting the second outcome fails if the first outcome has already settled the task.
      await inRedis((redis) => reportOutcome(redis, token, outcome)).catch(() => undefined);
    }
    const next = await failOnce(consumer, 1);
    expect(await read(next, named('a'))).toBe(result === 'reused' ? 'paid' : undefined);
  },
);

test('Task: Fail clears the cached responses of a task at a Wait node only if the calling execution still owns the task', async () => {
  const consumer = await running();
  const lost = tokenOf(consumer, 0);
  const token = await failOnce(consumer);
  await storeAnswer(inRedis, token, named('a'), 'paid');
  await expect(inRedis((redis) => reportOutcome(redis, lost, failing()))).rejects.toThrow(/own/);
  consumer.host.runs[1]?.end({ kind: 'waiting' });
  const [task = ''] = await world.keys.tasks();
  await eventually(async () => expect((await world.keys.hash(task)).state).toBe('waiting'));
  expect(await answerKeys()).toHaveLength(1);
  await inRedis((redis) => reportOutcome(redis, token, failing()));
  expect(await answerKeys()).toEqual([]);
});

test('the response cache stores at most 1 MiB per response and 8 MiB per task', async () => {
  const consumer = await running();
  const token = tokenOf(consumer, 0);
  await storeAnswer(inRedis, token, named('large'), 'é'.repeat(600_000));
  const names = Array.from({ length: 10 }, (_, at) => named(`part ${at}`));
  for (const name of names) await storeAnswer(inRedis, token, name, 'x'.repeat(1_000_000));
  const next = await failOnce(consumer);
  const isStored: boolean[] = [];
  for (const name of [named('large'), ...names]) isStored.push(!!(await read(next, name)));
  expect(isStored).toEqual([false, ...Array<boolean>(8).fill(true), false, false]);
});

test("a task's last attempt reuses only the responses that it cached itself", async () => {
  const consumer = await running(2);
  await storeAnswer(inRedis, tokenOf(consumer, 0), named('a'), 'of the first attempt');
  const last = await failOnce(consumer);
  expect(await read(last, named('a'))).toBeUndefined();
  await storeAnswer(inRedis, last, named('b'), 'of the last attempt');
  const afterCrash = { ...last, fence: last.fence + 1 };
  expect(await read(afterCrash, named('a'))).toBeUndefined();
  expect(await read(afterCrash, named('b'))).toBe('of the last attempt');
});

test('a task does not get the cached responses of an earlier task with the same key', async () => {
  const consumer = await running();
  await storeAnswer(inRedis, tokenOf(consumer, 0), named('a'), 'of earlier work');
  const [task = ''] = await world.keys.tasks();
  // Simulate a new task that reuses the key while the responses of the previous task are still in Redis.
  await world.keys.client.hdel(task, 'answers');
  const token = await failOnce(consumer);
  await storeAnswer(inRedis, token, named('b'), 'of this work');
  const next = await failOnce(consumer);
  expect(await read(next, named('b'))).toBe('of this work');
  expect(await read(next, named('a'))).toBeUndefined();
});

test.each<[string, (consumer: RunningConsumer) => unknown]>([
  ['done', ({ host }) => host.runs[0]?.end({ kind: 'succeeded' })],
  ['dead_lettered', ({ host }) => host.runs[0]?.end(failure())],
  ['canceled', (consumer) => inRedis((redis) => cancelTask(redis, tokenOf(consumer, 0)))],
  [
    'done',
    (consumer) =>
      inRedis((redis) => reportOutcome(redis, tokenOf(consumer, 0), { kind: 'complete' })),
  ],
])('cached responses are deleted when their task reaches the state %s', async (state, end) => {
  const consumer = await running(1);
  const token = tokenOf(consumer, 0);
  await storeAnswer(inRedis, token, named('a'), 'content of a customer');
  const [answers = ''] = await answerKeys();
  expect(await world.keys.client.pttl(answers)).toBeGreaterThan(0);
  await end(consumer);
  const task = answers.replace(':answers:', ':task:');
  await eventually(async () => expect((await world.keys.hash(task)).state).toBe(state));
  expect(await answerKeys()).toEqual([]);
});

test('a task that was dead-lettered for exceeding its budget keeps its cached responses for the replay', async () => {
  const consumer = await running();
  const token = tokenOf(consumer, 0);
  await storeAnswer(inRedis, token, named('a'), 'paid');
  const stop = { kind: 'dead_letter', message: 'no money', reason: 'budget_exceeded' } as const;
  await inRedis((redis) => reportOutcome(redis, token, stop));
  consumer.host.runs[0]?.end(failure());
  const [dead] = await world.plain.take('work.dead', 1);
  const { messageId } = dead?.properties ?? {};
  await world.plain.publish('work', { task_id: 'a', intent: 'extract' }, { messageId });
  await consumer.host.started(2);
  expect(await read(tokenOf(consumer, 1), named('a'))).toBe('paid');
});

test('stopping a task notifies its in-flight LLM requests, even if the task was already cancelled', async () => {
  const consumer = await running();
  const token = tokenOf(consumer, 0);
  const isStopped = async () => (await readAnswer(inRedis, token, undefined)).isStopped;
  await inRedis((redis) => cancelTask(redis, token));
  expect(await isStopped()).toBe(false);
  let told = 0;
  // This client cannot read, so the watcher's polls fail and only the notification counts.
  const listening: WithRedis = (act) =>
    inRedis((redis) =>
      act({ keys: redis.keys, listen: redis.listen.bind(redis) } as unknown as RedisClient),
    );
  const end = watchForStop(listening, token, () => (told += 1));
  const channel = await inRedis(async ({ keys }) => keys.stops(token.queueId));
  await eventually(async () => {
    const [, count] = (await world.keys.client.pubsub('NUMSUB', channel)) as [string, number];
    expect(count).toBeGreaterThan(0);
  });
  const stopped = await inRedis((redis) => stopTask(redis, token));
  expect(stopped).toEqual({ canceled: false, state: 'canceled' });
  await eventually(() => expect(told).toBe(1));
  expect(await isStopped()).toBe(true);
  end();
});

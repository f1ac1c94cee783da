import * as today from '../../../src';
import type { DeliveryItem, LiveToken, NodeOutcome, RunEnd } from '../../../src';
import {
  LAST_RELEASE,
  loadRelease,
  type Engine,
  type Release,
} from '../../support/releases/release';
import { eventually, until } from '../../support/time/until';
import { TestHost, useServers } from '../../support/engine/world';

const world = useServers();

/**
 * Simulates n8n's queue mode, in which executions run on workers and report their outcomes to the trigger through
 * Redis.
 */
class QueueMode extends TestHost {
  readonly remote = true;
  readonly executions: Promise<void>[] = [];
  private readonly withRedis: Parameters<Engine['followExecution']>[0];

  /** @param engine the version of the engine that the workers run */
  constructor(private readonly engine: Engine) {
    super(([item]) => {
      if (item) this.executions.push(this.execute(item));
      return undefined;
    });
    this.withRedis = (act) => engine.withRedis(world.redis, act);
  }

  private async execute(item: DeliveryItem): Promise<void> {
    const { engine, withRedis } = this;
    const { delivery, attempt } = item.swarm;
    await engine.checkToken(withRedis, delivery);
    const token = engine.readToken(delivery) as LiveToken;
    const execution = await engine.followExecution(withRedis, [token], {
      execution: `of ${item.task_id}`,
      leaseMs: 10_000,
      taskTimeoutMs: 60_000,
    });
    const report = (outcome: NodeOutcome) =>
      engine.reportOutcomeWithRetry(withRedis, token, outcome);
    let end: RunEnd = { kind: 'succeeded' };
    const failed = { name: 'NodeApiError', message: 'HTTP 503', httpStatus: 503 };
    if (item.intent === 'complete') await report({ kind: 'complete', result: { at: attempt } });
    if (item.intent === 'dead letter')
      await report({ kind: 'dead_letter', message: 'no such page' });
    if (item.intent === 'fan out') await this.fanOut(token);
    if (item.intent === 'hand off') await this.handOff(token, item);
    if (attempt === 1 && item.intent === 'fail') await report({ kind: 'fail', error: failed });
    if (attempt === 1 && item.intent === 'break') end = { kind: 'failed', error: failed };
    await execution.ended(item.intent === 'wait' ? { kind: 'waiting' } : end);
    if (item.intent !== 'wait') return;
    // Simulate a human approval that completes the task once it is paused at a Wait node.
    await eventually(async () => expect(await stateOf(item.task_id)).toBe('waiting'));
    await report({ kind: 'complete' });
  }

  private fanOut(parent: LiveToken) {
    return this.engine.withPublisher(world.broker, (publisher) =>
      this.engine.fanOut({
        count: 3,
        request: (index) => ({
          to: { kind: 'queue', queue: 'work' },
          intent: ['complete', 'break', 'dead letter'][index] ?? '',
          ref: `pg:pages/${index}`,
        }),
        publisher,
        withRedis: this.withRedis,
        parent,
        place: 'Fan Out 0',
      }),
    );
  }

  private handOff(task: LiveToken, { task_id: taskId, swarm }: DeliveryItem) {
    return this.engine.withPublisher(world.broker, (publisher) =>
      this.engine.handOff({
        request: { to: { kind: 'queue', queue: 'work' }, intent: 'end', taskId: `${taskId}, next` },
        task,
        unknown: {},
        parent: swarm.parent,
        hops: swarm.hops ?? [],
        here: { queue: 'work', intent: 'hand off', note: 'look at page 3' },
        publisher,
        withRedis: this.withRedis,
      }),
    );
  }
}

async function stateOf(task: string): Promise<string | undefined> {
  const key = (await world.keys.tasks()).find((name) => name.endsWith(`:${task}`));
  return key && (await world.keys.hash(key)).state;
}

async function dispatchTo(engine: Engine, ...intents: string[]): Promise<void> {
  const results = await engine.withPublisher(world.broker, (publisher) =>
    engine.dispatch({
      count: intents.length,
      request: (index) => ({
        to: { kind: 'queue', queue: 'work' },
        intent: intents[index] ?? '',
        taskId: intents[index],
        data: { text: 'x'.repeat(2000) },
        deduplicateBy: 'task_id',
      }),
      publisher,
      withRedis: (act) => engine.withRedis(world.redis, act),
      settings: { offloadAboveBytes: 1024 },
    }),
  );
  expect(results.filter(({ ok }) => !ok)).toEqual([]);
}

const INTENTS = ['complete', 'end', 'fail', 'break', 'wait', 'dead letter', 'hand off', 'fan out'];

describe(`the current build running alongside release ${LAST_RELEASE}`, () => {
  let release: Release;
  beforeAll(async () => {
    release = await loadRelease();
  });

  test.each([
    ['a new trigger and old workers', () => [today, release.engine] as const],
    ['an old trigger and new workers', () => [release.engine, today] as const],
  ])(
    'with %s, every task ends with the outcome that its workflow reports',
    async (_who, builds) => {
      const [main, worker] = builds();
      const host = new QueueMode(worker);
      const retry = { baseMs: 100, factor: 1 };
      const { happened } = await world.consume({ prefetch: 20, retry }, host, { engine: main });
      await dispatchTo(worker, ...INTENTS);
      const join = await until('the join', async () =>
        host.runs.flatMap(({ items }) => items).find(({ intent }) => intent === 'join'),
      );
      const expected = [
        ...INTENTS.map((intent) => (intent === 'dead letter' ? 'dead_lettered' : 'done')),
        // The workflows create five more tasks: three children, their join task, and one task from the Hand Off
        // operation.
        ...['dead_lettered', 'done', 'done', 'done', 'done'],
      ].sort();
      const statesNow = async () => {
        const tasks = await Promise.all((await world.keys.tasks()).map(world.keys.hash));
        return tasks.map(({ state }) => state).sort();
      };
      await eventually(async () => expect(String(await statesNow())).toBe(String(expected)));
      await Promise.all(host.executions);
      expect(join.data).toMatchObject({ group: { total: 3, done: 2, dead_lettered: 1 } });
      const items = host.runs.flatMap((run) => run.items);
      expect(items.find(({ task_id }) => task_id === 'end')?.data).toEqual({
        text: 'x'.repeat(2000),
      });
      expect(items.find(({ task_id }) => task_id === 'hand off, next')?.swarm.hops).toMatchObject([
        { queue: 'work', note: 'look at page 3' },
      ]);
      // Three tasks are retried once: "fail", "break", and the child with the intent "break".
      expect(items).toHaveLength(expected.length + 3);
      expect(happened.filter(({ name }) => /error|lost|expired|unavailable/.test(name))).toEqual(
        [],
      );
      await world.plain.waitForDepth('work.dead', 2);
      for (const engine of builds()) {
        const task = await engine.withRedis(world.redis, async (redis) =>
          engine.getTask(redis, {
            queueId: await engine.queueIdOfQueue(redis, 'work'),
            key: 'complete',
          }),
        );
        expect(task).toMatchObject({ state: 'done', result: { at: 1 } });
      }
    },
  );

  test('each task on a shared queue runs exactly once when the old trigger shuts down and the new trigger continues', async () => {
    const old = await world.consume({ prefetch: 5 }, undefined, { engine: release.engine });
    const now = await world.consume({ prefetch: 5 });
    const send = (from: number) =>
      Promise.all(
        Array.from({ length: 40 }, (_, nth) =>
          world.plain.publish('work', { task_id: `task ${from + nth}`, intent: 'x' }),
        ),
      );
    await send(0);
    await Promise.all([old.settled(1), now.settled(1)]);
    const sending = send(40);
    await old.close();
    await sending;
    await world.plain.waitForDepth('work', 0);
    await world.plain.waitForUnacked('work', 0);
    const ran = [old, now].flatMap(({ host }) => host.runs.map(({ items }) => items[0]?.task_id));
    expect(new Set(ran).size).toBe(80);
    expect(ran).toHaveLength(80);
  });

  test('old and new processes share a rate limit', async () => {
    const limits = { calls: 1, adaptive: null };
    const begin = async (engine: Engine) => {
      const options = { rateLimit: 'openai', ask: {}, maxMs: 0, initialLimits: limits };
      const limiter = engine.rateLimiterFor(world.redis);
      await limiter.rateLimits.create('openai', limits, { ifThere: 'keep', skipWarmUp: true });
      const result = await engine.beginCall(limiter, options);
      return result.kind === 'begun' ? result.call : undefined;
    };
    for (const [one, other] of [
      [release.engine, today],
      [today, release.engine],
    ] as const) {
      const call = await begin(one);
      expect(call).toBeDefined();
      expect(await begin(other)).toBeUndefined();
      await call?.end();
    }
  });

  test("an old process obeys a model node's limits, and its own stay when those end", async () => {
    const old = release.engine.rateLimiterFor(world.redis).rateLimits;
    const now = today.rateLimiterFor(world.redis).rateLimits;
    const limits = today.rateLimitSchema.parse({ calls: 1 });
    const model = { id: 'node', setup: 'first', isTest: false, keepMs: 60_000 };
    const owner = { via: 'model', workflow: { name: 'w' }, node: 'Model', model } as const;
    await old.create('openai', { calls: 2 }, { ifThere: 'update' });
    await now.declare('openai', limits, owner);
    expect(await now.reserve('openai', { id: 'a' })).toMatchObject({ kind: 'granted' });
    expect(await old.reserve('openai', { id: 'b' })).toMatchObject({ constraint: 'calls' });
    // The old process runs the same node, which must not make its limits permanent.
    await old.declare('openai', limits, owner);
    await old.reserve('openai', { id: 'b' });
    await now.declare('openai', undefined, owner);
    await now.reserve('openai', { id: 'a' });
    expect(await old.reserve('openai', { id: 'b' })).toMatchObject({ kind: 'granted' });
    expect((await old.state('openai'))?.limits.calls).toBe(2);
  });
});

import { randomUUID } from 'node:crypto';

import type { DeliveryItem } from '../../../../../src/base/domain/host';
import type { RunEnd } from '../../../../../src/base/domain/outcome';
import { pauseQueue } from '../../../../../src/engine/queues/controls';
import { queueIdOfQueue, QueueReporter } from '../../../../../src/engine/queues/queues';
import { withPublisher } from '../../../../../src/base/rabbitmq/publisher';
import { RateLimits } from '../../../../../src/llm/rateLimiter/rateLimits';
import { withRedisOf } from '../../../../../src/base/redis/client';
import { parseQueueId, queueIdOf } from '../../../../../src/base/redis/keys';
import { fanOut } from '../../../../../src/engine/groups/fanOut';
import { cancelSwarm } from '../../../../../src/engine/tasks/cancel/cancelSwarm';
import { beginInPlaceWait } from '../../../../../src/engine/tasks/execution/inPlaceWait';
import { followExecution } from '../../../../../src/engine/tasks/execution/runningExecution';
import { failure } from '../../../../support/engine/failingRuns';
import { child, hostOf, liveToken, SUCCEEDED } from '../../../../support/engine/groups';
import { eventually } from '../../../../support/time/until';
import {
  NO_RETRY,
  type RunningConsumer,
  TestHost,
  type TriggerOptions,
  type World,
} from '../../../../support/engine/world';

/** What a user enters to name a task. */
export interface Name {
  readonly name: string;
  readonly keyType?: 'key' | 'chat' | 'task_id' | 'ref';
  readonly tenant?: string;
}

/** A queue, and one ID for each copy of the scene's task. A change needs a copy of its own. */
export interface Stage {
  readonly world: World;
  readonly queue: string;
  readonly ids: readonly string[];
  /** Sends a task for each ID through the HTTP API. `fields` replace those of `taskOf`. */
  send(fields?: (id: string) => object): Promise<void>;
  /** Registers something to undo after the test. */
  defer(undo: () => Promise<unknown>): void;
}

export interface Scene {
  readonly names: (id: string) => Record<string, Name>;
  readonly build: (stage: Stage) => Promise<unknown>;
  /** The trigger has too few slots for several copies, so the task is only looked up, and not changed. */
  readonly isSingle?: boolean;
}

export const keyOf = (id: string) => `shop/key-${id}`;
export const taskOf = (id: string) => ({
  ...{ intent: 'work', idempotency_key: `key-${id}`, task_id: `id-${id}`, ref: `ref-${id}` },
  data: { chat: `chat-${id}` },
});

const taskNames: Scene['names'] = (id) => ({
  key: { name: keyOf(id) },
  'task ID': { name: `id-${id}` },
  ref: { name: `ref-${id}` },
  'ref as Ref': { name: `ref-${id}`, keyType: 'ref' },
  'key as Task ID': { name: keyOf(id), keyType: 'task_id' },
});

const chatNames: Scene['names'] = (id) => ({
  key: { name: keyOf(id) },
  'task ID': { name: `id-${id}` },
  chat: { name: `chat-${id}` },
  'chat as Task Key': { name: `chat-${id}`, keyType: 'key' },
  'chat of acme': { name: `chat-${id}`, tenant: 'acme' },
});

const LATE = { retry: { baseMs: 600_000 } };
const SUSPENDED: RunEnd = { kind: 'waiting' };
const endless = () => new TestHost(() => undefined);
const endsWith = (end: RunEnd) => new TestHost(() => end);
const inRunsOf = (maxMessages: number) => ({
  conversation: { from: 'data.chat', maxMessages, quietMs: 600_000, maxWaitMs: 600_000 },
});

async function consume(stage: Stage, options: TriggerOptions = {}, host?: TestHost) {
  const { world, queue } = stage;
  const trigger = await world.consume({ queue, prefetch: 200, ...LATE, ...options }, host);
  stage.defer(() => {
    for (const run of trigger.host.runs) run.end(SUCCEEDED);
    return trigger.close();
  });
  return trigger;
}

async function settle(stage: Stage, options?: TriggerOptions, host?: TestHost) {
  const trigger = await consume(stage, options, host);
  await stage.send();
  await trigger.settled(stage.ids.length);
  await trigger.idle();
  return trigger;
}

/** Waits until each ID that a trigger has seen is in its queue's index, which is written in the background. */
const indexed = (trigger: RunningConsumer) =>
  trigger.until(({ busyJobs }) => busyJobs.length === 0);

async function start(stage: Stage, options?: TriggerOptions, host = endless()) {
  const trigger = await consume(stage, options, host);
  await stage.send();
  await host.started(stage.ids.length);
  await indexed(trigger);
  return trigger;
}

const queueIdIn = ({ world, queue }: Stage) =>
  withRedisOf(world.redis)((redis) => queueIdOfQueue(redis, queue));

async function cancelKeys(stage: Stage): Promise<void> {
  const queueId = await queueIdIn(stage);
  await withRedisOf(stage.world.redis)((redis) =>
    Promise.all(
      stage.ids.map((id) => cancelSwarm(redis, { queueId, key: keyOf(id) }, { stop: false })),
    ),
  );
}

async function atPausedRateLimit(stage: Stage, options: TriggerOptions = {}) {
  const { world, queue: name } = stage;
  await withRedisOf(world.redis)(async (redis) => {
    const rateLimits = new RateLimits(redis);
    await rateLimits.create(name, { minute: { requests: 100 } }, { ifThere: 'keep' });
    await rateLimits.setPaused(name, 'pause');
  });
  const trigger = await consume(stage, { rateLimit: { name, use: 'reserve' }, ...options });
  await stage.send();
  return trigger;
}

/** Begins an execution as the trigger's node does in n8n. */
async function begin(stage: Stage, item: DeliveryItem, execution: string) {
  const times = { leaseMs: 30_000, taskTimeoutMs: 600_000 };
  const withRedis = withRedisOf(stage.world.redis);
  const followed = await followExecution(withRedis, [liveToken(item)], {
    execution,
    ...times,
  });
  stage.defer(() => followed.ended(SUCCEEDED));
}

/** Sends a subtask as Run in Parallel does. */
const runInParallel = ({ world }: Stage, item: DeliveryItem) =>
  withPublisher(world.broker, (publisher) =>
    fanOut(
      {
        ...{ count: 1, request: child, publisher, withRedis: withRedisOf(world.redis) },
        ...{ parent: liveToken(item), place: 'Run in Parallel 0' },
      },
      { installation: 'test', asked: [] },
    ),
  );

async function collect(stage: Stage, trigger: RunningConsumer, rounds: number): Promise<void> {
  const count = () => trigger.happened.filter(({ name }) => name === 'message_collected').length;
  await eventually(() => expect(count()).toBeGreaterThanOrEqual(rounds * stage.ids.length));
  await indexed(trigger);
}

const ofTask = (build: Scene['build']): Scene => ({ names: taskNames, build });
const ofOneTask = (build: Scene['build']): Scene => ({ ...ofTask(build), isSingle: true });
const ofChat = (build: Scene['build']): Scene => ({ names: chatNames, build });
const another = (id: string) => ({ idempotency_key: `key-${id}-2`, task_id: `id-${id}-2` });

export const SCENES: Record<string, Scene> = {
  'in RabbitMQ': ofTask(async (stage) => {
    await (await consume(stage)).close();
    await stage.send();
  }),

  'held back for its tenant': ofTask(async (stage) => {
    const trigger = await consume(stage, { tenantAtOnce: 1 }, endless());
    await stage.world.plain.publish(stage.queue, { task_id: 'first', intent: 'x', tenant: 'a' });
    await trigger.host.started(1);
    await stage.send(() => ({ tenant: 'a' }));
    await trigger.holds(stage.ids.length, { waitsFor: 'tenant' });
    const marks = async () =>
      (await stage.world.keys.keys()).filter((key) => key.includes(`|${stage.queue}}:tenant-wait`));
    await eventually(async () =>
      expect((await marks()).length).toBeGreaterThanOrEqual(stage.ids.length),
    );
    await indexed(trigger);
  }),

  'leased, at a rate limit': ofOneTask(async (stage) => {
    const trigger = await atPausedRateLimit(stage);
    await trigger.holds(1, { waitsFor: 'rate_limit' });
    await indexed(trigger);
  }),

  'requeued for a rate limit': ofTask(async (stage) => {
    const trigger = await atPausedRateLimit(stage, { holdMs: 0 });
    await trigger.settled(stage.ids.length);
    await trigger.idle();
  }),

  'requeued by a pause': ofOneTask(async (stage) => {
    const trigger = await atPausedRateLimit(stage);
    await trigger.holds(1, { waitsFor: 'rate_limit' });
    const queueId = await queueIdIn(stage);
    await withRedisOf(stage.world.redis)((redis) => pauseQueue(redis, queueId, 'ada'));
    await trigger.holds(0);
    await indexed(trigger);
  }),

  'requeued when its trigger closed': ofOneTask(async (stage) => {
    const trigger = await atPausedRateLimit(stage);
    await trigger.holds(1, { waitsFor: 'rate_limit' });
    await trigger.close();
  }),

  'leased, during an outage': ofOneTask(async (stage) => {
    let isDown = false;
    const host = new TestHost(() => (isDown ? undefined : failure({ httpStatus: 503 })));
    const trigger = await consume(stage, {}, host);
    for (let at = 0; !trigger.happened.some(({ name }) => name === 'outage_began'); at += 1) {
      await stage.world.plain.publish(stage.queue, { task_id: `failing-${at}`, intent: 'x' });
      await trigger.settled(at + 1);
    }
    isDown = true;
    await stage.send();
    await trigger.until(({ deliveries }) =>
      deliveries.some((one) => one.stage === 'leased' || one.stage === 'running'),
    );
    await eventually(async () =>
      expect(await stage.world.keys.keys()).toContainEqual(
        expect.stringContaining(`|${stage.queue}}:outage`),
      ),
    );
    await indexed(trigger);
  }),

  'waiting for an n8n worker': ofTask((stage) =>
    start(stage, {}, Object.assign(endless(), { remote: true })),
  ),

  running: ofTask(async (stage) => {
    const { host } = await start(stage);
    for (const { items } of host.runs) await begin(stage, items[0] as DeliveryItem, randomUUID());
  }),

  retrying: ofTask((stage) => settle(stage, {}, endsWith(failure()))),

  'at a Wait node': ofTask((stage) => settle(stage, {}, endsWith(SUSPENDED))),

  'suspended at Run in Parallel': ofTask((stage) =>
    settle(
      stage,
      {},
      hostOf((item) => runInParallel(stage, item).then(() => SUSPENDED)),
    ),
  ),

  'waiting in place at Run in Parallel': ofTask(async (stage) => {
    const trigger = await start(stage);
    for (const item of trigger.host.runs.flatMap(({ items }) => items)) {
      const execution = randomUUID();
      await begin(stage, item, execution);
      await runInParallel(stage, item);
      await beginInPlaceWait(execution);
    }
    await trigger.settled(stage.ids.length);
  }),

  done: ofTask((stage) => settle(stage)),

  'dead-lettered': ofTask((stage) => settle(stage, NO_RETRY, endsWith(failure()))),

  canceled: ofTask(async (stage) => {
    await settle(stage, {}, endsWith(failure()));
    await cancelKeys(stage);
  }),

  'canceled while in RabbitMQ': ofTask(async (stage) => {
    await (await consume(stage)).close();
    await stage.send();
    await cancelKeys(stage);
  }),

  'done, and expired': ofTask(async (stage) => {
    await settle(stage, { deduplicationMs: 60_000 });
    const queueId = await queueIdIn(stage);
    await withRedisOf(stage.world.redis)(({ client, keys }) =>
      Promise.all(stage.ids.map((id) => client.del(keys.task(queueId, keyOf(id))))),
    );
  }),

  'retrying before its queue moved to another cluster': ofTask(async (stage) => {
    await (await settle(stage, {}, endsWith(failure()))).close();
    const { queue, vhost } = parseQueueId(await queueIdIn(stage));
    const moved = { queueId: queueIdOf('new', vhost, queue), queue, vhost, cluster: 'new' };
    await withRedisOf(stage.world.redis)((redis) =>
      Object.assign(new QueueReporter(redis, moved), { isConsuming: true }).run(),
    );
  }),

  'done, with a ref that another task has too': ofTask(async (stage) => {
    const trigger = await consume(stage);
    await stage.send(another);
    await trigger.settled(stage.ids.length);
    await trigger.idle();
    await stage.send();
    await trigger.settled(2 * stage.ids.length);
    await trigger.idle();
  }),

  'a message in its mailbox': ofChat(async (stage) => {
    const trigger = await consume(stage, inRunsOf(2));
    await stage.send();
    await collect(stage, trigger, 1);
  }),

  'a message whose run is running': ofChat((stage) => start(stage, inRunsOf(1))),

  'a message whose run is retrying': ofChat(async (stage) => {
    const trigger = await consume(stage, inRunsOf(1), endsWith(failure()));
    await stage.send();
    await runsSettled(stage, trigger, 'retried');
  }),

  'an answered message, and a newer one in the mailbox': ofChat(async (stage) => {
    const trigger = await consume(stage, inRunsOf(2));
    await stage.send(another);
    await stage.send();
    await runsSettled(stage, trigger, 'done');
    await stage.send((id) => ({ idempotency_key: `key-${id}-3`, task_id: `id-${id}-3` }));
    await collect(stage, trigger, 3);
  }),

  'a message in a chat that two tenants have': ofChat(async (stage) => {
    const trigger = await consume(stage, inRunsOf(2));
    await stage.send((id) => ({ ...another(id), tenant: 'zeta' }));
    await stage.send(() => ({ tenant: 'acme' }));
    await collect(stage, trigger, 2);
  }),

  'a message in a chat whose ID is also the key of a task': ofChat(async (stage) => {
    const trigger = await consume(stage, inRunsOf(2));
    for (const id of stage.ids)
      await stage.world.plain.publish(stage.queue, { task_id: `chat-${id}`, intent: 'x' });
    await runsSettled(stage, trigger, 'done');
    await stage.send();
    await collect(stage, trigger, 1);
  }),
};

async function runsSettled(stage: Stage, trigger: RunningConsumer, kind: string): Promise<void> {
  const count = async () =>
    (await trigger.settled(1)).filter(({ result }) => result.kind === kind).length;
  await eventually(async () => expect(await count()).toBeGreaterThanOrEqual(stage.ids.length));
  await indexed(trigger);
}

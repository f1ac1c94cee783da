import { randomUUID } from 'node:crypto';

import type { Json, PaidCall, TaskOutput } from '../../../../src';
import type * as gateways from '../../../../src/llm/prices/gateways';
import type * as history from '../../../../src/llm/spending/history';
import type * as costs from '../../../../src/llm/spending/recordCosts';
import type * as priceLists from '../../../../src/llm/prices/storedPriceList';
import type * as parents from '../../../../src/engine/groups/parent';
import { INSTALLATION, runOf } from '../../engine/engineClient';
import { AGENT_WORKFLOW, createRateLimit, requestLlm } from '../../llm/llmRequest';
import { until } from '../../time/until';
import type { RunningConsumer } from '../../engine/world';
import { failed, paidBy, post, type Stage as AnyStage, stageOf, type StageStart } from './stage';

/*
 * A scenario for recording upgrade fixtures. It leaves unfinished work for what release 1.2.0 added, with one queue per
 * feature, and its process is then killed. Tasks are named after their state at the time of that crash.
 */

export const OPERATIONS_SINCE = '1.2.0';

const leaseMs = 1000;
const retry = { baseMs: 100 };
/** The trigger settings, used both to record the upgrade fixture and in the tests that restore it. */
export const TRIGGERS = {
  results: { queue: 'results', leaseMs },
  waits: { queue: 'waits', leaseMs, retry },
  shutdown: { queue: 'shutdown', leaseMs, drainMs: 0 },
  api: { queue: 'api', leaseMs, tenantFrom: 'routing_key' },
  retries: { queue: 'retries', leaseMs },
  paused: { queue: 'paused', leaseMs },
  backlog: { queue: 'backlog', leaseMs, prefetch: 2, tenantAtOnce: 1 },
  restarts: {
    ...{ queue: 'restarts', leaseMs, retry },
    conversation: { from: 'data.chat', quietMs: 0, ifRunning: 'start_again' },
  },
  swarm: { queue: 'swarm', leaseMs },
  loop: { queue: 'loop', leaseMs },
  throttled: { queue: 'throttled', leaseMs },
} as const;

/** The number of tasks that the fixture leaves in delay queues: four retries, and three waiting tasks. */
export const OPERATIONS_DELAYED = 7;

const HOUR_MS = 3_600_000;
/** How long the callback receiver asks the sender to wait. */
export const RECEIVER_PAUSE_MS = 60_000;
/** A result that is too large to be stored in its task's record. */
export const LARGE_RESULT = { page: 'x'.repeat(17_000) };
/** An LLM response that is long enough to be cached in the compact format. */
export const LONG_RESPONSE = `Stored: ${'word '.repeat(30)}`;
/** The tasks of the tenant with a backlog, in the order in which they were sent. */
export const BACKLOG = Array.from({ length: 10 }, (_, nth) => `large ${nth}`);
export const GATEWAY_URL = 'https://gateway.example.com/v1';
export const PRICE_LIST = [
  {
    id: 'acme',
    api_pattern: 'https://api\\.example\\.com',
    models: [{ id: 'acme-1', match: { equals: 'acme-1' }, prices: { input_mtok: 2 } }],
  },
];

/** Values that are saved when the upgrade fixture is recorded, for its later steps and for the upgrade tests. */
export interface OperationsNotes {
  /** The delivery token (`swarm.delivery`) of the task whose execution ends after the crash. */
  readonly outlived: string;
  /** The IDs of the swarm's top-level group, and of the last group of the task `loop`. */
  readonly groups: { readonly swarm: string; readonly loop: string };
}

type Stage = AnyStage<keyof typeof TRIGGERS>;

export async function leaveOperations(start: StageStart): Promise<OperationsNotes> {
  const stage = stageOf(start, TRIGGERS);
  // Start the triggers with callbacks before anything is sent, because Dispatch caches their allowlists.
  const { readCallbackSettings } = start.release.engine;
  const callbacks = readCallbackSettings({ AGENT_SWARM_CALLBACK_URLS: start.receiverUrl });
  const throttled = await stage.consume('throttled', { callbacks });
  const agents = await stage.consume('swarm', { callbacks, storesInput: true });
  await leaveCosts(stage);
  await leaveRetries(stage);
  await leavePause(stage);
  await (await stage.consume('api')).close();
  await leaveShutdown(stage);
  const outlived = await leaveResults(stage);
  const loop = await leaveLoop(stage);
  await leaveThrottledCallback(stage, throttled);
  const swarm = await leaveSwarm(stage, agents);
  await leaveBacklog(stage);
  await leaveWaits(stage);
  await leaveRestarts(stage);
  return { outlived, groups: { swarm, loop } };
}

/** Simulates what workers, operators and HTTP clients do after the crash, while no trigger is running. */
export async function afterOperationsCrash(
  start: StageStart,
  { outlived }: OperationsNotes,
): Promise<void> {
  const stage = stageOf(start, TRIGGERS);
  const { release, client } = stage;
  const { engine } = release;
  await reportOutput(stage, outlived, { pages: 7 });
  await client.dispatch('results', { taskId: 'canceled', deduplicateBy: 'content' });
  const canceled = await client.nameOf('results', 'canceled');
  await client.withRedis((redis) => engine.cancelByName(redis, canceled, ['task_id'], false));
  await client.retryNow('retries', 'released');
  await post(stage, 'api', 'posted', 'acme');
}

/** Reports the output of a workflow's last node, as the process that ran the execution does. */
async function reportOutput({ release, client }: Stage, delivery: string, value: Json) {
  const token = client.tokenOf(delivery);
  const output: TaskOutput = {
    ...{ kind: 'json', json: JSON.stringify(value), hasFiles: false },
    ...{ given: [], creator: 'the run', hasStatusUrl: false },
  };
  const end = { kind: 'succeeded', outputs: new Map([[token.key, output]]) } as const;
  await client.withRedis((redis) => release.engine.reportExecutionEnd(redis, token, end));
}

/**
 * Finishes a task with each form of result, and leaves one running. Their keys differ from their task IDs.
 *
 * @returns the delivery token of the running task
 */
async function leaveResults(stage: Stage): Promise<string> {
  const { client, consume } = stage;
  const { host, settled } = await consume(
    'results',
    { storesInput: true },
    { reportsOutputs: true },
  );
  const begin = async (taskId: string) => {
    await client.dispatch('results', {
      ...{ taskId, ref: `pg:${taskId}`, tenant: 'north', deduplicateBy: 'content' },
      data: { topic: `About ${taskId}` },
    });
    return await runOf(host, taskId);
  };
  const reports = {
    automatic: (delivery: string) => reportOutput(stage, delivery, { pages: 3 }),
    large: (delivery: string) => client.complete(delivery, LARGE_RESULT),
    omitted: (delivery: string) => reportOutput(stage, delivery, LARGE_RESULT),
    unreported: () => Promise.resolve(),
  };
  for (const [taskId, report] of Object.entries(reports)) {
    const { delivery, end } = await begin(taskId);
    await report(delivery);
    end();
  }
  await settled(4);
  return (await begin('outlived')).delivery;
}

/** Shuts a trigger down while the execution of its task is still queued in n8n, which releases the task's lease. */
async function leaveShutdown({ client, consume }: Stage): Promise<void> {
  const { host, close } = await consume('shutdown', {}, { remote: true });
  await client.dispatch('shutdown', { taskId: 'unstarted' });
  await host.started(1);
  await close();
}

/** Leaves a task whose execution waits in place, and a task with an unmetered node after its Wait node. */
async function leaveWaits({ release, client, consume }: Stage): Promise<void> {
  const { engine } = release;
  const { host, settled } = await consume('waits');
  const begin = async (taskId: string, execution: string) => {
    await client.dispatch('waits', { taskId });
    const { delivery, end } = await runOf(host, taskId);
    const token = client.tokenOf(delivery);
    const options = { execution, leaseMs, taskTimeoutMs: HOUR_MS };
    return { token, end, ...(await engine.followExecution(client.withRedis, [token], options)) };
  };
  await begin('in place', '61');
  await engine.beginInPlaceWait('61');
  const suspended = await begin('suspended', '62');
  await engine.expectUnmetered(client.withRedis, suspended.token, unmetered('Transcribe'));
  await suspended.ended({ kind: 'waiting' });
  suspended.end({ kind: 'waiting' });
  await settled(2);
}

const unmetered = (node: string) => ({
  ...{ added: [node], removed: [] },
  ...{ workflow: AGENT_WORKFLOW, timeZone: 'UTC' },
});

/**
 * Schedules four retries for an hour later, and starts those of `finished early` and `running early` with Retry Now.
 * `afterOperationsCrash` releases the retry of `released`.
 */
async function leaveRetries({ client, consume }: Stage): Promise<void> {
  const { host, settled } = await consume('retries');
  const tasks = ['scheduled', 'released', 'finished early', 'running early'];
  for (const taskId of tasks) {
    await client.dispatch('retries', { taskId, data: { page: taskId } });
    (await runOf(host, taskId)).end(failed(503, HOUR_MS));
  }
  await settled(tasks.length);
  await client.retryNow('retries', 'finished early');
  await host.started(tasks.length + 1);
  host.runs.at(-1)?.end({ kind: 'succeeded' });
  await client.retryNow('retries', 'running early');
  await Promise.all([settled(tasks.length + 1), host.started(tasks.length + 2)]);
}

/**
 * Pauses a queue while the first of three updates with the same key is running. The others are handed back to RabbitMQ.
 * The messages have no IDs, and the third repeats the first, so it differs from a redelivery only by the trigger's note.
 */
async function leavePause({ release, plain, client, consume }: Stage): Promise<void> {
  const { host, event, settled } = await consume('paused');
  for (const version of ['A', 'B', 'A']) {
    await plain.publish('paused', { task_id: 'updated', intent: 'work', data: { version } });
    await (version === 'B' ? event('waiting_for_lease') : host.started(1));
  }
  await plain.waitForUnacked('paused', 3);
  const { queueId } = await client.nameOf('paused', '');
  await client.withRedis((redis) =>
    release.engine.pauseAndConfirm(redis, queueId, 'Ada', () => Promise.resolve()),
  );
  host.runs[0]?.end({ kind: 'succeeded' });
  await Promise.all([settled(1), plain.waitForDepth('paused', 2)]);
}

/** Leaves a tenant with one running task, and more waiting tasks than the trigger holds in memory. */
async function leaveBacklog({ plain, client, consume }: Stage): Promise<void> {
  const { host, event } = await consume('backlog', { backlogCapacity: 2 });
  await client.dispatch('backlog', ...BACKLOG.map((taskId) => ({ taskId, tenant: 'large' })));
  await event('backlog_spilled');
  await client.dispatch('backlog', { taskId: 'small', tenant: 'small' });
  await runOf(host, 'small');
  await plain.waitForUnacked('backlog', 2);
}

/**
 * Leaves two conversations whose runs a second message has interrupted. The run of `stopping` has not ended yet, and
 * `restarted` is running again with both messages.
 */
async function leaveRestarts({ client, consume }: Stage): Promise<void> {
  const { host, event } = await consume('restarts');
  for (const chat of ['stopping', 'restarted']) {
    for (const text of [`${chat} 1`, `${chat} 2`]) {
      await client.dispatch('restarts', { taskId: text, data: { chat, text } });
      await Promise.all([event('message_collected', ({ key }) => key === text), runOf(host, chat)]);
    }
  }
  (await runOf(host, 'restarted')).end(failed(400));
  await host.started(3);
}

/** Leaves a callback whose receiver has asked the sender to wait. */
async function leaveThrottledCallback({ client, receiverUrl }: Stage, { host }: RunningConsumer) {
  await client.dispatch('throttled', { taskId: 'throttled', callbackUrl: `${receiverUrl}/busy` });
  const { delivery, end } = await runOf(host, 'throttled');
  await client.complete(delivery, LARGE_RESULT);
  end();
  await until('the rejected callback', async () => {
    const { callbacks } = await client.task('throttled', 'throttled');
    return callbacks?.[0]?.error;
  });
}

/**
 * Leaves a swarm with a limit of $0.55. The root and both children have spent $0.10 each from a monthly budget, and the
 * children have shared an unpriced request. The child `done` has ended, and `running` has another request in flight.
 * The root has one callback that the join will inherit, and one that was added after the fan-out.
 *
 * @returns the ID of the root's group
 */
async function leaveSwarm(stage: Stage, { host, settled }: RunningConsumer): Promise<string> {
  const { release, servers, client, receiverUrl } = stage;
  const { engine } = release;
  await createRateLimit(release, servers.redis);
  const begin = async (task: string, budget: Record<string, number> = {}) => {
    const run = await runOf(host, task);
    const ask = (prompt: string, respond: () => string | Promise<string>) =>
      requestLlm(release, servers.redis, run.item, {
        ...{ prompt, respond },
        budget: { maxCostPerMonth: 5, ...budget },
      });
    await ask('Plan', () => LONG_RESPONSE);
    return { ...run, ask, token: client.tokenOf(run.delivery) };
  };
  await client.dispatch('swarm', { taskId: 'root', callbackUrl: `${receiverUrl}/swarm` });
  const root = await begin('root', { maxCostPerSwarm: 0.55 });
  await until('the cost', async () => (await client.task('swarm', 'root')).usage);
  const refs = ['done', 'running'];
  const { group_id: group } = await engine.withPublisher(servers.broker, (publisher) =>
    engine.fanOut({
      count: refs.length,
      request: (at) => ({ to: { kind: 'queue', queue: 'swarm' }, intent: 'work', ref: refs[at] }),
      ...{ publisher, withRedis: client.withRedis, parent: root.token, place: 'Fan Out 0' },
      source: {
        ...{ workflow: { name: 'Research' }, execution: '70', vhost: servers.broker.vhost },
        titles: { input: 'Tides' },
      },
    }),
  );
  root.end();
  const done = await begin('done');
  await engine.recordUnmetered(client.withRedis, [done.token], unmetered('Search'));
  await client.complete(done.delivery, LARGE_RESULT);
  done.end();
  const running = await begin('running');
  await chargeAbandoned(stage, {
    ...paidBy(stage, 'unpriced', 0),
    tasks: [done.token, running.token],
  });
  await new Promise<void>((inFlight, reject) => {
    running.ask('Write', () => new Promise(() => inFlight())).catch(reject);
  });
  await settled(2);
  await client.dispatch('swarm', { taskId: 'root', callbackUrl: `${receiverUrl}/late` });
  await settled(3);
  return group;
}

/**
 * Leaves a task that has run Run in Parallel more often than its record can list, and is suspended there. The child
 * of its last group waits in the queue `api`.
 *
 * @returns the ID of the last group
 */
async function leaveLoop({ release, client, consume }: Stage): Promise<string> {
  const { engine } = release;
  const n8n = { resume: () => Promise.resolve(), wasStopped: () => Promise.resolve(false) };
  const { host, settled } = await consume('loop', {}, n8n);
  await client.dispatch('loop', { taskId: 'loop' });
  const { delivery, end } = await runOf(host, 'loop');
  const token = client.tokenOf(delivery);
  // Long IDs of groups that no longer exist fill the record, because real groups would double the fixture's size.
  const { delegate } = release.internal('engine/groups/parent', 'groups/parent') as typeof parents;
  for (let nth = 0; nth < 20; nth += 1) {
    await client.withRedis((redis) => delegate(redis, token, '', `${nth}`.padEnd(200, '-')));
  }
  const waiting = { execution: '81', node: 'parallel', secret: 'secret of 81', delivery };
  await client.runInParallel('api', ['child of loop'], waiting);
  const [group = ''] = await client.withRedis(({ client: redis, keys }) =>
    redis.smembers(keys.furtherGroups(token.queueId, token.key)),
  );
  await client.withRedis((redis) => engine.watchForStoppedExecution(redis, INSTALLATION, [group]));
  end({ kind: 'waiting' });
  await settled(1);
  return group;
}

/** Charges a request at its estimate, as another process does when the request's heartbeat has stopped. */
async function chargeAbandoned({ release, client }: Stage, call: PaidCall): Promise<void> {
  const { recordTracked } = release.internal(
    'llm/spending/recordCosts',
    'costs/recordCosts',
  ) as typeof costs;
  const estimate = { ...call, isEstimate: true };
  await recordTracked(client.withRedis, estimate, { id: randomUUID(), step: 'book' });
}

/**
 * Records costs outside of tasks: an estimate of $2 today, and $3 in the month before last, which is then rolled up.
 * Also loads a price list, and learns the prices of a gateway.
 */
async function leaveCosts(stage: Stage): Promise<void> {
  const { release, client } = stage;
  const { engine } = release;
  const { withRedis } = client;
  const now = new Date();
  const oldDay = engine.dayOf(Date.UTC(now.getUTCFullYear(), now.getUTCMonth() - 2, 15));
  await engine.recordCosts(withRedis, { ...paidBy(stage, 'north', 3), day: oldDay });
  await chargeAbandoned(stage, { ...paidBy(stage, 'estimated', 2), swarm: 'of an execution' });

  const { HISTORY_TTL_MS, updateHistory } = release.internal(
    'llm/spending/history',
    'costs/history',
  ) as typeof history;
  const { storePriceList } = release.internal(
    'llm/prices/storedPriceList',
    'costs/storedPriceList',
  ) as typeof priceLists;
  const { Gateway } = release.internal('llm/prices/gateways', 'costs/gateways') as typeof gateways;
  await withRedis(async (redis) => {
    // A day is rolled up when its TTL shows that it was last written weeks ago.
    await redis.client.pexpire(redis.keys.costs(oldDay).usage, HISTORY_TTL_MS - 45 * 24 * HOUR_MS);
    await updateHistory(redis);
    await storePriceList(redis, engine.dayOf(), PRICE_LIST);
    const gateway = await Gateway.load(redis, withRedis, GATEWAY_URL);
    gateway.noteStated('house-model', { input: 600, output: 100, by: 'provider' }, 3000, 2000);
  });
}

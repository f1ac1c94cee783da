import type { MonitorEvent } from '../../../../src';
import type * as aliases from '../../../../src/llm/prices/aliases';
import type * as occurrences from '../../../../src/engine/dispatch/occurrences';
import type { ModelOwner } from '../../../../src/llm/rateLimiter/limitOwners';
import type * as limits from '../../../../src/base/domain/rateLimits';
import type * as internals from '../../../../src/internal';
import type * as budgetRules from '../../../../src/engine/metering/budgetRules';
import type * as alerts from '../../../../src/operations/monitoring/alerts';
import type * as allWaiting from '../../../../src/engine/tasks/cancel/cancelAll';
import type * as byName from '../../../../src/engine/tasks/cancel/cancelByName';
import type * as stops from '../../../../src/engine/tasks/cancel/stopRequests';
import { clientOf, INSTALLATION, runOf } from '../../engine/engineClient';
import type { Engine } from '../release';
import { until } from '../../time/until';
import {
  failed,
  paidBy,
  post,
  type Servers,
  type Stage as AnyStage,
  stageOf,
  type StageStart,
} from './stage';

/*
 * A scenario for recording upgrade fixtures. It leaves unfinished work for what release 1.3.0 added: cancellations,
 * budget holds, replays, and retries that continue at the failed node. Its process is then killed.
 */

export const REPAIRS_SINCE = '1.3.0';

const leaseMs = 1000;
/** The trigger settings, used both to record the upgrade fixture and in the tests that restore it. */
export const TRIGGERS = {
  cancels: { queue: 'cancels', leaseMs },
  stops: { queue: 'stops', leaseMs },
  held: { queue: 'held', leaseMs },
  replays: { queue: 'replays', leaseMs, runsResends: true },
  continued: { queue: 'continued', leaseMs, retry: { baseMs: 100 } },
  updates: { queue: 'updates', leaseMs, prefetch: 2 },
} as const;

const HOUR_MS = 3_600_000;
export const GROUP_DEADLINE_MS = HOUR_MS;
/** The versions of one task key, in the order in which they were sent. */
export const UPDATES = Array.from({ length: 8 }, (_, version) => version);
export const TURN = { question: 'Where is my order?', reply: 'On its way.' };
export const OCCURRENCE = { execution: `${INSTALLATION} 94`, subject: 'row 1 at Dispatch' };
export const ALIAS = { account: 'azure', name: 'production' };
export const AUTOMATIC_LIMIT = 'house-model-0123456789ab';
export const LIMITS_OWNER: ModelOwner = {
  via: 'model',
  workflow: { name: 'Agents' },
  node: 'Limited Model',
  model: { id: 'model', setup: 'first', isTest: false, keepMs: HOUR_MS },
};
export const ALERT = 'budget_hold:queue:held';

/** Values that are saved when the upgrade fixture is recorded, for the upgrade tests. */
export interface RepairNotes {
  /** The IDs of the groups whose children are in the queues `held` and `replays`. */
  readonly groups: { readonly held: string; readonly replays: string };
  /** The path of the status URL of a task that the HTTP API has queued. */
  readonly statusPath: string;
}

type Stage = AnyStage<keyof typeof TRIGGERS>;

const internalsOf = ({ release }: Stage) => release.internal('internal') as typeof internals;

export async function leaveRepairs(start: StageStart): Promise<RepairNotes> {
  const stage = stageOf(start, TRIGGERS);
  await leaveSettings(stage);
  await leaveCancellations(stage);
  const statusPath = await post(stage, 'cancels', 'posted');
  const replays = await leaveReplays(stage);
  await leaveStops(stage);
  await leaveContinuation(stage);
  const held = await leaveHold(stage);
  await leaveUpdates(stage);
  return { groups: { held, replays }, statusPath };
}

/** Replays the dead-lettered child while no trigger is running. */
export async function afterRepairCrash(start: StageStart): Promise<void> {
  await stageOf(start, TRIGGERS).client.replay('replays', { filter: { intent: 'part' } });
}

/** Reports the start of an execution, as the process that runs it does. */
async function beginExecution({ release, client }: Stage, delivery: string, execution: string) {
  const options = { execution, leaseMs, taskTimeoutMs: HOUR_MS };
  const tokens = [client.tokenOf(delivery)];
  return await release.engine.followExecution(client.withRedis, tokens, options);
}

/** Cancels a task as a node of version 4 does in the execution 92, without waiting for a trigger to stop it. */
async function cancel({ release, client }: Stage, queue: string, taskId: string): Promise<void> {
  const { cancelByName } = release.internal(
    'engine/tasks/cancel/cancelByName',
    'tasks/cancellations/cancelByName',
  ) as typeof byName;
  const { ExecutionStops } = release.internal(
    'engine/tasks/cancel/stopRequests',
    'tasks/executionStops',
  ) as typeof stops;
  const query = { ...(await client.nameOf(queue, taskId)), kinds: ['key', 'task_id'] as const };
  const options = { stop: true, executions: new ExecutionStops(['92']), by: 'canceler' };
  await client.withRedis((redis) => cancelByName(redis, query, options));
}

/** Leaves three queued tasks, of which Cancel covers one and Cancel All another. */
async function leaveCancellations(stage: Stage): Promise<void> {
  const { release, client, consume } = stage;
  const { cancelAll } = release.internal(
    'engine/tasks/cancel/cancelAll',
    'tasks/cancellations/cancelAll',
  ) as typeof allWaiting;
  await (await consume('cancels')).close();
  await client.dispatch(
    'cancels',
    { taskId: 'by its ID', deduplicateBy: 'content' },
    { taskId: 'with its tenant', tenant: 'red' },
    { taskId: 'kept', tenant: 'blue' },
  );
  await cancel(stage, 'cancels', 'by its ID');
  const { queueId } = await client.nameOf('cancels', '');
  await client.withRedis((redis) => cancelAll(redis, { queueId, tenant: 'red' }));
}

/** Cancels two running tasks. No trigger has stopped the execution of `stopping`, and `spared` issued the Cancel. */
async function leaveStops(stage: Stage): Promise<void> {
  const { host } = await stage.consume('stops');
  for (const [taskId, execution] of Object.entries({ stopping: '91', spared: '92' })) {
    await stage.client.dispatch('stops', { taskId });
    await beginExecution(stage, (await runOf(host, taskId)).delivery, execution);
    await cancel(stage, 'stops', taskId);
  }
}

/**
 * Dead-letters the task `dead`, a child of Run in Parallel, and the task `replayed`, whose replay is left running.
 *
 * @returns the ID of the child's group
 */
async function leaveReplays({ release, servers, client, consume }: Stage): Promise<string> {
  const { engine } = release;
  const { host, settled } = await consume('replays');
  await client.dispatch('replays', { taskId: 'replayed' });
  (await runOf(host, 'replayed')).end(failed(404));
  await settled(1);
  await client.replay('replays', {});
  await host.started(2);
  await client.dispatch('replays', { taskId: 'dead', sender: 'first' });
  const to = { kind: 'queue', queue: 'replays' } as const;
  const { group_id: group } = await engine.withPublisher(servers.broker, (publisher) =>
    engine.fanOutAndContinue(
      {
        count: 2,
        request: (row) => ({ to, intent: 'part', ref: `row ${row}`, data: { row } }),
        place: 'Run in Parallel 0 0',
        origin: { name: 'execution 95' },
        publisher,
        withRedis: client.withRedis,
      },
      { installation: INSTALLATION, asked: ['execution 95'], keepsData: true },
    ),
  );
  for (const task of ['dead', 'row 0']) (await runOf(host, task)).end(failed(404));
  await Promise.all([settled(3), runOf(host, 'row 1')]);
  return group;
}

/**
 * Leaves a task of the HTTP API whose second attempt continues at the failed node. That attempt has saved a chat turn,
 * sent a row from a sub-workflow, and made an unpriced request that counts as $2.
 */
async function leaveContinuation(stage: Stage): Promise<void> {
  const { release, client, consume } = stage;
  const { withRedis } = client;
  const { recordStart, SavedTurns } = internalsOf(stage);
  /** Release 1.3.0 has this function instead of `recordStart`. */
  const { startAttempt } = release.internal('internal') as {
    startAttempt?: (...given: unknown[]) => Promise<unknown>;
  };
  const { numberOccurrence } = release.internal(
    'engine/dispatch/occurrences',
    'dispatch/occurrences',
  ) as typeof occurrences;
  const { host } = await consume('continued');
  await post(stage, 'continued', 'order');
  const first = await runOf(host, 'order');
  await beginExecution(stage, first.delivery, '93');
  first.end(failed(503));
  await host.started(2);
  const delivery = host.runs[1]?.items[0]?.swarm.delivery ?? '';
  const token = client.tokenOf(delivery);
  await beginExecution(stage, delivery, '94');
  await startAttempt?.(withRedis, token, {
    tasks: [token],
    execution: '94',
    instance: INSTALLATION,
    readRecord: async () => ({
      tasks: [client.tokenOf(first.delivery)],
      failed: { name: 'Fetch Page', startedAt: Date.now(), isInterrupted: false },
    }),
  });
  const start = {
    from: 'failed_node',
    reason: 'unavailable',
    node: 'Fetch Page',
    execution: '93',
  } as const;
  if (!startAttempt)
    await withRedis((redis) => recordStart(redis, token, { start, forgetsResponses: false }));
  await new SavedTurns(withRedis, token, 'chat').note(TURN, 0);
  await withRedis((redis) => numberOccurrence(redis, { ...OCCURRENCE, id: 'first call' }));
  const unpriced = { ...paidBy(stage, '', 0), assumed: 2 * release.engine.DOLLAR };
  await release.engine.recordCosts(withRedis, { ...unpriced, tasks: [token] });
  await release.engine.recordCosts(withRedis, { ...unpriced, swarm: 'of an execution' });
}

/**
 * Leaves a queue that a spent budget holds for a day, with the rejected task, a later task and a child.
 *
 * @returns the ID of the child's group
 */
async function leaveHold({ release, servers, client, consume }: Stage): Promise<string> {
  const { engine } = release;
  const { usedUp } = release.internal(
    'engine/metering/budgetRules',
    'metering/budgetRules',
  ) as typeof budgetRules;
  const { host, settled } = await consume('held');
  await client.dispatch('held', { taskId: 'rejected' });
  const { delivery, end } = await runOf(host, 'rejected');
  const token = client.tokenOf(delivery);
  const budget = { name: '', label: 'Max Cost', limit: 1, ifUsedUp: 'hold', tenant: '' } as const;
  const { outcome } = usedUp(budget, { spent: 1, timeZone: 'UTC', fence: token.fence });
  if (outcome?.kind !== 'retry_later' || !outcome.spent) throw new Error('Nothing is held');
  const spent = { ...outcome.spent, until: Date.now() + 24 * HOUR_MS };
  await engine.reportOutcomeWithRetry(client.withRedis, token, { ...outcome, spent });
  end(failed(400));
  await settled(1);
  await client.dispatch('held', { taskId: 'later' });
  const group = await fanOutPlan(engine, servers);
  await until('the held tasks', () =>
    client.withRedis(
      async ({ client: redis, keys }) => (await redis.zcard(keys.heldTasks(token.queueId))) === 3,
    ),
  );
  return group;
}

/** Acts as a Fan Out node with the Group ID `plan` and one child, and returns the ID of its group. */
export async function fanOutPlan(
  engine: Engine,
  servers: Servers,
  node = 'Fan Out',
): Promise<string> {
  const client = clientOf(engine, servers);
  const { queueId } = await client.nameOf('cancels', '');
  const { group_id: group } = await engine.withPublisher(servers.broker, (publisher) =>
    engine.fanOut({
      count: 1,
      request: () => ({ to: { kind: 'queue', queue: 'held' }, intent: 'part', ref: 'child' }),
      place: 'Fan Out 0',
      origin: 'event',
      groupId: 'plan',
      site: { workflows: ['planner'], node, execution: '96', call: '0' },
      settings: { deadlineMs: GROUP_DEADLINE_MS },
      queueId,
      publisher,
      withRedis: client.withRedis,
    }),
  );
  return group;
}

/** Leaves the first of `UPDATES` running, with a second copy of its message, and the others in an overflow queue. */
async function leaveUpdates({ plain, client, consume }: Stage): Promise<void> {
  const { host, event } = await consume('updates', { backlogCapacity: 2 });
  for (const version of [0, ...UPDATES]) {
    const task = { task_id: 'customer', intent: 'work', data: { version } };
    await plain.publish('updates', task, { messageId: `update ${version}` });
    await host.started(1);
  }
  await event('backlog_spilled');
  await client.dispatch('updates', { taskId: 'other' });
  await runOf(host, 'other');
}

/** Stores what belongs to no task: a sample, a model's alias, a gateway's name, a model node's limits and an alert. */
async function leaveSettings(stage: Stage): Promise<void> {
  const { release, servers, client } = stage;
  const { nameAtGateway, sampleMessages, storeSamples } = internalsOf(stage);
  const { storeAlias } = release.internal('llm/prices/aliases', 'costs/aliases') as typeof aliases;
  const { rateLimitSchema } = release.internal(
    'base/domain/rateLimits',
    'domain/rateLimits',
  ) as typeof limits;
  const { AlertStore } = release.internal(
    'operations/monitoring/alerts',
    'monitoring/alerts',
  ) as typeof alerts;
  const to = { kind: 'queue', queue: 'leads' } as const;
  const samples = sampleMessages([{ to, intent: 'work', data: { name: 'Acme' } }], {});
  await client.withRedis(async (redis) => {
    const scope = { owner: 'project', vhost: servers.broker.vhost };
    await storeSamples(redis, scope, { node: 'Run in Parallel', workflow: 'Leads' }, samples);
    await storeAlias(redis, ALIAS, 'gpt-5-mini');
  });
  await nameAtGateway(servers.redis, AUTOMATIC_LIMIT, 'first.example.com', {});

  const { rateLimits } = release.engine.rateLimiterFor(servers.redis);
  await rateLimits.create('owned', {}, { ifThere: 'keep', skipWarmUp: true });
  await rateLimits.declare('owned', rateLimitSchema.parse({ day: { requests: 7 } }), LIMITS_OWNER);
  await rateLimits.reserve('owned', { id: 'request' });
  await rateLimits.release('owned', 'request');

  const event = { alert: 'budget_hold', status: 'firing', name: 'held' } as MonitorEvent;
  const firing = { status: 'firing', id: ALERT, since: Date.now(), event } as const;
  await new AlertStore('monitor').exchange(servers.redis, [firing]);
}

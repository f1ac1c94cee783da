import { messageOf } from '../../../base/core/errors';
import type { Job } from '../../../base/core/jobs';
import { HOUR_MS } from '../../../base/core/time';
import { sleep } from '../../../base/core/timers';
import type { EmitEvent } from '../../../base/domain/events';
import type { RunHost } from '../../../base/domain/host';
import type { TaskName } from '../../../base/domain/task';
import type { RedisClient, WithRedis } from '../../../base/redis/client';
import { DueSet, type DueSetOptions } from '../../../base/redis/dueSet';
import { lua } from '../../../base/redis/scriptTypes';
import { readTask, type TaskRecord } from '../../../base/redis/taskRecord';
import { REMEMBER_CANCELED_MS } from './store';

/*
 * Ends executions for Cancel, Replay and Discard. Only n8n's main process can do that, so `requestStop.lua` stores a
 * request, a trigger of the queue carries it out, and the action waits for the answer. The request is not part of the
 * task's record, which a resend or replay may replace at once.
 */

/** In order of precedence, for an action that reaches several executions. */
const STATES = [
  /** Discard could not request the stop, because Redis is unavailable or does not know the task's queue. */
  'not_requested',
  /** No trigger has stopped the execution yet. */
  'requested',
  /** The execution continues, because it is a batch that other tasks still need. */
  'shared',
  'stopped',
  /** The execution had already ended. */
  'ended',
] as const;

export type StopState = (typeof STATES)[number];

export type WithStop<T> = T & { readonly stop?: StopState };

export const STOP_WARNINGS: Readonly<Partial<Record<StopState, string>>> = {
  not_requested:
    'Executions that had timed out or were waiting may continue, because Redis is not available or does not know their queue. Stop them in n8n.',
  requested:
    'No trigger has confirmed the stop, so the execution may continue. Publish its workflow, or stop the execution in n8n.',
  shared: 'The execution continues, because its batch has other tasks. Cancel them too to stop it.',
};

const CONFIRM_MS = 8000;
const POLL_MS = 25;
/** An execution is stopped a second time after this many ms, in case it was just resuming or calling a sub-workflow. */
const AGAIN_MS = 2000;
const RETRY_MS = 30_000;

const readState = async (redis: RedisClient, { queueId, key }: TaskName, execution: string) =>
  (await redis.ask((client) =>
    client.hget(redis.keys.stopStates(queueId, key), execution),
  )) as StopState | null;

/** The stops that one action has requested. */
export class ExecutionStops {
  private readonly requests: [TaskName, execution: string][] = [];

  /** @param spared the execution that issues the action, and its callers */
  constructor(readonly spared: readonly string[]) {}

  add(task: TaskName, executions: readonly string[]): void {
    for (const execution of new Set(executions)) this.requests.push([task, execution]);
  }

  /** Waits a few seconds for the triggers. Returns undefined if there was no execution to stop. */
  async confirm(redis: RedisClient): Promise<StopState | undefined> {
    const until = performance.now() + CONFIRM_MS;
    for (const request of this.requests) {
      while ((await readState(redis, ...request)) === 'requested' && performance.now() < until)
        await sleep(POLL_MS);
    }
    const states = await Promise.all(this.requests.map((request) => readState(redis, ...request)));
    return STATES.find((state) => states.includes(state));
  }

  /** Like `confirm`, for an action that must not fail any more. */
  async confirmOrAssume(withRedis: WithRedis): Promise<StopState | undefined> {
    if (this.requests.length === 0) return undefined;
    return await withRedis((redis) => this.confirm(redis)).catch(() => 'requested' as const);
  }
}

/** The keys and arguments of a script that includes `requestStop.lua`. */
export const STOP_KEYS = { task: lua.key, stopStates: lua.key, dueStops: lua.key };
export const STOP_ARGS = { taskKey: lua.text, ttlMs: lua.number, spared: lua.text };

export const stopInputs = (
  { keys }: RedisClient,
  { queueId, key }: TaskName,
  stops: ExecutionStops | undefined,
) => ({
  keys: {
    task: keys.task(queueId, key),
    stopStates: keys.stopStates(queueId, key),
    dueStops: keys.dueStops(queueId),
  },
  args: { taskKey: key, ttlMs: REMEMBER_CANCELED_MS, spared: ` ${stops?.spared.join(' ') ?? ''} ` },
});

/** Returns whether an execution must end: it was stopped for one of its tasks, and no other task still needs it. */
export async function mustEnd(
  redis: RedisClient,
  tasks: readonly TaskName[],
  execution: string,
): Promise<boolean> {
  const states = await Promise.all(tasks.map((task) => readState(redis, task, execution)));
  const others = tasks.filter((_task, at) => states[at] === null);
  if (others.length === tasks.length) return false;
  const records = await Promise.all(others.map((task) => readTask(redis, task, ...NEED_FIELDS)));
  return !records.some((record) => needs(record, execution));
}

const NEED_FIELDS = ['state', 'endedAt', 'execution', 'workingExecutions'] as const;

/** A task needs its current execution, and also one that has timed out, because that may still succeed. */
function needs(task: TaskRecord<(typeof NEED_FIELDS)[number]>, execution: string): boolean {
  if (task.state === 'done' || task.state === 'canceled') return false;
  const isCurrent = task.endedAt === undefined && (task.execution ?? execution) === execution;
  return isCurrent || task.workingExecutions.includes(execution);
}

interface StopsOptions {
  readonly redis: RedisClient;
  readonly queueId: string;
  readonly host: RunHost;
  readonly emit: EmitEvent;
}

/** Carries out the queue's stop requests. Undefined if the host cannot stop executions. */
export function executionStopsJob({ redis, queueId, host, emit }: StopsOptions): Job | undefined {
  const { tasksOf, stop } = host;
  if (!tasksOf || !stop) return undefined;
  const answer = async (keys: readonly string[], execution: string, state: StopState) => {
    for (const key of keys) {
      const known = await readState(redis, { queueId, key }, execution);
      if (known === null || known === 'stopped') continue;
      await redis.ask((client) =>
        client.hset(redis.keys.stopStates(queueId, key), execution, state),
      );
    }
  };
  const handle = async (key: string, execution: string): ReturnType<DueSetOptions['handle']> => {
    const state = await readState(redis, { queueId, key }, execution);
    if (state === null) return undefined;
    const keys = await tasksOf(execution);
    if (!keys.includes(key)) {
      // n8n has deleted the execution, or it belongs to another installation, whose trigger gets an hour to answer.
      const leftMs = await redis.ask((client) => client.pttl(redis.keys.stopStates(queueId, key)));
      const mayBeAnswered = state === 'requested' && leftMs > REMEMBER_CANCELED_MS - HOUR_MS;
      return mayBeAnswered ? { declineMs: HOUR_MS } : undefined;
    }
    const tasks = keys.map((one) => ({ queueId, key: one }));
    if (!(await mustEnd(redis, tasks, execution))) {
      await answer([key], execution, 'shared');
      // The last task of the batch may have been canceled meanwhile, and this answer may have replaced that request.
      return (await mustEnd(redis, tasks, execution)) ? 0 : undefined;
    }
    await answer(keys, execution, (await stop(execution)) ? 'stopped' : 'ended');
    return state === 'requested' || state === 'shared' ? AGAIN_MS : undefined;
  };
  const set = redis.keys.dueStops(queueId);
  return new DueSet({
    ...{
      redis,
      set,
      channel: set,
      ttlMs: REMEMBER_CANCELED_MS,
      leaseMs: 15_000,
      startsAtOnce: true,
      isQuiet: true,
    },
    handle(member) {
      const [key, execution] = JSON.parse(member) as [string, string];
      return handle(key, execution).catch((error: unknown) => {
        emit('internal_error', {
          messageId: undefined,
          error: `execution ${execution} was not stopped: ${messageOf(error)}`,
        });
        return RETRY_MS;
      });
    },
  });
}

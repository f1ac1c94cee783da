import { previewJson, previewMessage } from './engine/preview/preview';
import { Sweeper as EngineSweeper } from './base/core/sweeper';
import type { DeadLetter, DeadLetterQueue } from './engine/deadLetters/deadLetter';
import { type Discarded, discardMessages, type DiscardOptions } from './engine/deadLetters/discard';
import {
  type Progress,
  replay as replayDeadLetters,
  type Replayed,
  type ReplayOptions,
} from './engine/deadLetters/replay';
import type { ActControl } from './engine/deadLetters/scan';
import {
  dispatch as dispatchTasks,
  type DispatchResult,
  type DispatchWork,
} from './engine/dispatch/dispatch';
import type { DeliveryItem } from './base/domain/host';
import type { Publisher } from './base/domain/message';
import type {
  BrokerSettings,
  ConsumerSettings,
  ReadingSettings,
  RedisSettings,
} from './base/domain/settings';
import type { TaskName, TaskQuery } from './base/domain/task';
import {
  type Continuation,
  fanOut as fanOutGroup,
  type FannedOut,
  type FanOutWork,
} from './engine/groups/fanOut';
import { confirmPause, pauseQueue } from './engine/queues/controls';
import {
  beginCall as beginReservedCall,
  type CallOptions,
  type CallResult,
  type RateLimiter,
} from './llm/rateLimiter/waitForCapacity';
import type { RedisClient, WithRedis } from './base/redis/client';
import { cancelQueried as cancelWithOptions } from './engine/tasks/cancel/cancelTask';
import type { Canceled } from './engine/tasks/cancel/cancelSwarm';
import {
  cancelByName as cancelName,
  type CanceledByName,
} from './engine/tasks/cancel/cancelByName';
import { queryTask as queryName, type TaskReport } from './engine/tasks/lookup/getTask';
import {
  ANY_NAME,
  findMatches,
  isKnown,
  locate,
  locateUnder,
  type NameKind,
} from './engine/tasks/lookup/locate';
import { keyToRetry } from './engine/tasks/lifecycle/retryNow';
import { watchBatchForStop } from './engine/tasks/cancel/stopFlag';

/*
 * The public functions and classes whose released signature or defaults differ from those of the engine. Each wraps one
 * function or class of the engine, and only `index.ts` imports them.
 */

/** Sends tasks. By default, items with the same content become one task. */
export const dispatch = (work: DispatchWork): Promise<DispatchResult[]> =>
  dispatchTasks({ mergeEqual: true, ...work });

/** Creates a group of child tasks. By default, a group ID refers to the same group regardless of the caller. */
export const fanOut = (work: FanOutWork): Promise<FannedOut> =>
  fanOutGroup({ origin: 'event', ...work });

/** Creates a group of child tasks without a join task. The calling execution resumes when the group has ended. */
export const fanOutAndContinue = (
  work: FanOutWork,
  continuation: Continuation,
): Promise<FannedOut> => fanOutGroup(work, continuation);

export const beginCall = (rateLimiter: RateLimiter, options: CallOptions): Promise<CallResult> =>
  beginReservedCall(rateLimiter, options);

export const queryTask = (redis: RedisClient, task: TaskQuery): Promise<TaskReport> =>
  queryName(redis, task);

export function unknownTask(key: string): TaskReport {
  return { key, state: 'unknown', failed_attempts: 0, snoozes: 0, crashes: 0, history: [] };
}

interface TaskMatch extends TaskQuery {
  readonly by: NameKind;
}

/** Returns undefined for an unknown name. An ambiguous key is returned, and fails when it is used. */
export async function resolveTask(
  redis: RedisClient,
  { queueId, key: name }: TaskName,
  kinds: readonly NameKind[] = ANY_NAME,
  isAllowed?: (key: string) => boolean,
): Promise<TaskMatch | undefined> {
  const query = { queueId, key: name, isAllowed };
  if (kinds.includes('key') && (await findMatches(redis, query, 'key')).matches.some(isKnown))
    return { queueId, key: name, by: 'key' };
  const found = await locate(redis, { ...query, kinds: kinds.filter((kind) => kind !== 'key') });
  const { storedIn, key, by, scope } = found;
  return isKnown(found) ? { queueId: storedIn, key, by, scope } : undefined;
}

export const retryKeyOf = async (redis: RedisClient, query: TaskQuery): Promise<string> =>
  keyToRetry(await locateUnder(redis, query));

/** Pauses a queue, calls `onPaused` unless it was already paused, and waits a few seconds for its triggers to confirm. */
export async function pauseAndConfirm(
  redis: RedisClient,
  queueId: string,
  by: string | null,
  onPaused: () => Promise<void>,
): ReturnType<typeof pauseQueue> {
  const { isChanged, pause } = await pauseQueue(redis, queueId, by);
  if (isChanged) await onPaused();
  return { isChanged, pause: await confirmPause(redis, queueId, pause) };
}

export const getTask = (redis: RedisClient, { queueId, key }: TaskName): Promise<TaskReport> =>
  queryTask(redis, { queueId, key });

export const cancelQueried = (
  redis: RedisClient,
  task: TaskQuery,
  stop: boolean,
): Promise<Canceled> => cancelWithOptions(redis, task, { stop });

export const cancelByName = (
  redis: RedisClient,
  task: TaskName,
  kinds: readonly NameKind[],
  stop: boolean,
): Promise<CanceledByName> =>
  cancelName(redis, { ...task, kinds }, { stop, cancelsAhead: true, isSingle: true }).then(
    ({ task: _task, ...result }) => result,
  );

export const cancelTask = (redis: RedisClient, { queueId, key }: TaskName): Promise<Canceled> =>
  cancelQueried(redis, { queueId, key }, false);

export const stopTask = (redis: RedisClient, task: TaskName): Promise<Canceled> =>
  cancelQueried(redis, task, true);

export const watchForStop = (
  withRedis: WithRedis,
  { queueId, key }: TaskName,
  onStop: () => void,
): (() => void) => watchBatchForStop(withRedis, [{ queueId, key }], onStop);

export const discard = (
  queue: DeadLetterQueue,
  options: DiscardOptions,
  onDiscard: (deadLetter: DeadLetter) => void | Promise<void>,
  { signal, onProgress }: ActControl<Omit<Discarded, 'groups'>> = {},
): Promise<Discarded> =>
  discardMessages(queue, options, (deadLetter) => onDiscard(deadLetter), { signal, onProgress });

export const replay = (
  queue: DeadLetterQueue,
  publisher: Publisher,
  withRedis: WithRedis,
  options: ReplayOptions,
  control: ActControl<Progress> = {},
): Promise<Replayed> => replayDeadLetters(queue, publisher, withRedis, options, control);

export const peekDelivery = (
  broker: BrokerSettings,
  redis: RedisSettings,
  settings: ConsumerSettings,
  signal: AbortSignal,
): Promise<DeliveryItem> => previewMessage(broker, redis, settings, signal);

export const peekTestItem = (
  broker: BrokerSettings,
  redis: RedisSettings,
  settings: ReadingSettings,
  signal: AbortSignal,
): Promise<DeliveryItem> => previewMessage(broker, redis, settings, signal);

export const itemOfJson = (
  json: unknown,
  { topology, message, dataSchema }: Pick<ConsumerSettings, 'topology' | 'message' | 'dataSchema'>,
): DeliveryItem => previewJson(json, { topology, message, dataSchema });

export const testItemOfJson = (
  json: unknown,
  settings: Pick<ReadingSettings, 'topology' | 'message' | 'dataSchema' | 'conversation'>,
): DeliveryItem => previewJson(json, settings);

/** Runs a job periodically and on request, never concurrently. */
export class Sweeper {
  private readonly sweeper: EngineSweeper;

  constructor(
    everyMs: number,
    sweep: () => Promise<number> | Promise<void>,
    onError: (error: unknown) => void,
  ) {
    this.sweeper = new EngineSweeper(everyMs, sweep, onError);
  }

  request(): void {
    this.sweeper.request();
  }

  stop(): void {
    this.sweeper.stop();
  }
}

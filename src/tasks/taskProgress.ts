import { ValidationError } from '../core/errors';
import { maskProse } from '../core/mask';
import { shorten, truncate } from '../core/text';
import { isoTime } from '../core/time';
import { isBlank } from '../core/values/text';
import { percentIn } from '../core/values/numbers';
import type { LiveToken } from '../domain/task';
import { type WithRedis, withRedisIfFast } from '../redis/client';
import { luaScript } from '../redis/script';
import type { TaskRecord } from '../redis/taskRecord';

/** How far the current or last run has come, as its workflow reported it. */
export interface TaskProgress {
  /** 0 to 100. */
  readonly percent?: number | undefined;
  readonly message?: string | undefined;
  /** When it was reported, ISO. */
  readonly at?: string | undefined;
}

/** Longest message, in characters. Longer ones are cut. */
const MAX_MESSAGE = 300;

/**
 * Records the progress of a task, in place of the one before. Its work must not fail because of this: it resolves within a
 * second, whatever happens to Redis.
 *
 * @returns whether it was recorded: not when Redis did not answer, or the run no longer owns the task
 */
export async function reportProgress(
  withRedis: WithRedis,
  { queueId, key, fence }: LiveToken,
  { percent, message }: Pick<TaskProgress, 'percent' | 'message'>,
): Promise<boolean> {
  const shown = message && shorten(maskProse(message), MAX_MESSAGE);
  const progress = JSON.stringify({ percent, message: shown });
  const recorded = await withRedisIfFast(withRedis, (redis) =>
    redis.run(reportProgressScript, [redis.keys.task(queueId, key)], [String(fence), progress]),
  );
  return recorded === 1;
}

/**
 * A percentage as a person or a model writes it: `45`, `45 %`, `3 of 7`.
 *
 * @throws ValidationError when it is no number from 0 to 100
 */
export function readPercent(text: string | undefined): number | undefined {
  if (text === undefined || isBlank(text)) return undefined;
  // Rounded first, because a sum of shares may end slightly outside the range.
  const percent = Math.round(percentIn(text) ?? NaN);
  if (percent >= 0 && percent <= 100) return Math.abs(percent);
  throw new ValidationError(
    'Percent',
    `is ${JSON.stringify(truncate(text, 50))}, not a number from 0 to 100`,
    'Enter a number from 0 to 100, or leave it empty.',
  );
}

/** @param found the hash of a task. @returns undefined when its last run reported none, or when it has ended */
export function progressIn(
  record: TaskRecord<'progress' | 'fence' | 'endedAt'>,
): TaskProgress | undefined {
  const [, fence, at, progress] = /^(\d+) (\d+) (.*)$/s.exec(record.progress ?? '') ?? [];
  if (progress === undefined || Number(fence) !== record.fence || record.endedAt !== undefined) {
    return undefined;
  }
  return { ...(JSON.parse(progress) as TaskProgress), at: isoTime(at) };
}

export function formatProgress({ percent, message }: TaskProgress): string {
  return [percent === undefined ? [] : `${percent} %`, message ?? []].flat().join(', ');
}

const reportProgressScript = luaScript(__dirname, 'reportProgress');

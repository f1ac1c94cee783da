import { ValidationError } from '../../../base/core/errors';
import { maskProse } from '../../../base/core/mask';
import { shorten, truncate } from '../../../base/core/text';
import { isoTime } from '../../../base/core/time';
import { isBlank } from '../../../base/core/values/text';
import { percentIn } from '../../../base/core/values/numbers';
import type { LiveToken } from '../../../base/domain/task';
import { type WithRedis, withRedisIfFast } from '../../../base/redis/client';
import { luaScript } from '../../../base/redis/script';
import { lua } from '../../../base/redis/scriptTypes';
import type { TaskRecord } from '../../../base/redis/taskRecord';

/** The progress that the workflow reported for a task's current or last run. */
export interface TaskProgress {
  /** The task's progress as a percentage, from 0 to 100. */
  readonly percent?: number | undefined;
  readonly message?: string | undefined;
  /** When the progress was reported (ISO timestamp). */
  readonly at?: string | undefined;
}

/** Maximum length of a progress message, in characters. Longer messages are truncated. */
const MAX_MESSAGE = 300;

/**
 * Records a task's progress, replacing the previous report. Best effort: it resolves within a second even if Redis is
 * unavailable, so that it cannot fail the task.
 *
 * @returns false if Redis did not reply, or the run no longer owns the task
 */
export async function reportProgress(
  withRedis: WithRedis,
  { queueId, key, fence }: LiveToken,
  { percent, message }: Pick<TaskProgress, 'percent' | 'message'>,
): Promise<boolean> {
  const shown = message && shorten(maskProse(message), MAX_MESSAGE);
  const progress = JSON.stringify({ percent, message: shown });
  const recorded = await withRedisIfFast(withRedis, (redis) =>
    reportProgressScript.run(redis, { task: redis.keys.task(queueId, key) }, { fence, progress }),
  );
  return recorded === 1;
}

/**
 * Parses a percentage as a user or an LLM might write it: `45`, `45 %` or `3 of 7`.
 *
 * @throws ValidationError if the value is not a number from 0 to 100
 */
export function readPercent(text: string | undefined): number | undefined {
  if (text === undefined || isBlank(text)) return undefined;
  // Round before the range check, because a floating-point sum may land just outside 0 to 100.
  const percent = Math.round(percentIn(text) ?? NaN);
  if (percent >= 0 && percent <= 100) return Math.abs(percent);
  throw new ValidationError(
    'Percent',
    `is ${JSON.stringify(truncate(text, 50))}, not a number from 0 to 100`,
    'Enter a number from 0 to 100, or leave it empty.',
  );
}

/** Returns the progress in a task record; undefined if the latest run reported none, or the task has ended. */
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

const reportProgressScript = luaScript(__dirname, 'reportProgress', {
  keys: { task: lua.key },
  args: { fence: lua.numeral, progress: lua.text },
  reply: lua.reply<0 | 1>(),
});

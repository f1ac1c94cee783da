import type { FC } from 'hono/jsx';

import { currentTime } from '../../../base/core/time';
import type { TaskAttempt } from '../../../engine/tasks/lookup/attempts';
import { spansOf } from './spans';
import { Grid, Spans, timeAxis } from './track';

interface AttemptsTimelineProps {
  readonly attempts: readonly TaskAttempt[];
  /** When the task was dispatched, as Unix time in ms. */
  readonly sentAt?: number | undefined;
  /** When the next retry is due, as Unix time in ms. Set only while the task is retrying. */
  readonly retryAt?: number | undefined;
}

const TONES = {
  succeeded: 'done',
  failed: 'dead',
  crashed: 'dead',
  snoozed: 'retrying',
  waiting: 'waiting',
  running: 'running',
  canceled: 'canceled',
} as const;

/** Width of an attempt's "#n" label on a narrow screen, as a fraction of the axis. */
const NUMBER_WIDTH = 0.07;

/** Draws a task's attempts on a time axis. */
export const AttemptsTimeline: FC<AttemptsTimelineProps> = ({ attempts, sentAt, retryAt }) => {
  const now = currentTime();
  const spans = spansOf(attempts, { now, queuedAt: sentAt, retryAt });
  if (spans.length === 0) return null;
  const times = spans.flatMap(({ from, to }) => [from, to]);
  const axis = timeAxis({ from: Math.min(...times), to: Math.max(...times) }, 0.99);
  let freeFrom = 0;
  const numbers = attempts.map(({ number, outcome, startedAt, endedAt = now }) => {
    const at = startedAt ?? endedAt;
    if (number === undefined || axis.share(at) < freeFrom) return null;
    freeFrom = axis.share(at) + NUMBER_WIDTH;
    return <text class={`ink ${TONES[outcome]}`} x={axis.x(at)} y="3">{`#${number}`}</text>;
  });
  return (
    <figure class="track attempts">
      <svg
        height="56"
        role="img"
        aria-label="The attempts on a time axis. The table below has their times."
      >
        <Grid axis={axis} />
        <Spans spans={spans} axis={axis} />
        {retryAt && <circle class="planned retrying" cx={axis.x(retryAt)} cy="16" r="4" />}
        {numbers}
        {axis.ticks.map((tick, at) => (
          <text
            x={axis.x(tick)}
            y="46"
            text-anchor={at === 0 ? 'start' : 'middle'}
            class={at % 2 === 1 ? 'minor' : undefined}
          >
            {axis.label(tick)}
          </text>
        ))}
      </svg>
    </figure>
  );
};

import type { Child, FC } from 'hono/jsx';

import { compact, counted, figure, sum } from '../../../base/core/format';
import { currentTime, MINUTE_MS } from '../../../base/core/time';
import type { QueueMinutes } from '../../../operations/monitoring/minutes';
import { type FormFields, oneOf } from '../forms';
import { REFRESH_MS } from '../frame';
import { Card } from '../ui/cards';
import { Area, type AxisLabel, Columns, Legend, Plot, scaleFor } from '../ui/charts';
import { Segments } from '../ui/controls';
import { withParams } from '../ui/links';
import { useView } from '../ui/view';

/*
 * Charts for the last 1, 6 or 24 hours. Each input series has one value per minute, oldest first, ending with the
 * current minute.
 */

const HOURS = ['1', '6', '24'] as const;
const POINTS = 60;
const HEIGHT = 144;

export const hoursOf = ({ hours = '1' }: FormFields): number =>
  Number(oneOf('hours', hours, HOURS));

/** Returns the refresh interval in ms. Longer periods read more data, so they refresh less often. */
export const refreshFor = (hours: number): number => (hours === 1 ? REFRESH_MS.fast : 30_000);

export const HourPicker: FC<{ hours: number }> = ({ hours }) => {
  const { here } = useView();
  const choices = HOURS.map(Number).map((one) => ({
    title: counted(one, 'hour'),
    href: withParams(here, { hours: one }),
    isCurrent: one === hours,
  }));
  return <Segments label="Period of the charts" choices={choices} />;
};

/** Downsamples per-minute values to `POINTS` points by averaging. */
function pointsOf(values: readonly number[]): number[] {
  const size = values.length / POINTS;
  return Array.from(
    { length: POINTS },
    (_, at) => sum(values.slice(at * size, (at + 1) * size)) / size,
  );
}

/** Returns six x-axis labels, placed at round clock times. */
function clockLabels(minutes: number): AxisLabel[] {
  const step = minutes / 6;
  const first = Math.floor(currentTime() / MINUTE_MS) - minutes + 1;
  return Array.from({ length: 6 }, (_, at) => {
    const minute = (Math.ceil(first / step) + at) * step;
    const time = new Date(minute * MINUTE_MS).toISOString();
    return {
      x: (minute - first + 0.5) / minutes,
      text: `${time.slice(11, 16)} UTC`,
      time,
      isMinor: at % 2 === 1,
    };
  });
}

const SERIES = [
  { field: 'done', tone: 'done', label: 'Done' },
  { field: 'retried', tone: 'retrying', label: 'Retried' },
  { field: 'deadLettered', tone: 'dead', label: 'Dead letters' },
] as const;

export const ThroughputChart: FC<{ queues: readonly QueueMinutes[]; hours: number }> = ({
  queues,
  hours,
}) => {
  const series = SERIES.map((one) => {
    const values = Array.from({ length: hours * 60 }, (_, at) =>
      sum(queues.map((queue) => queue[one.field][at] ?? 0)),
    );
    return { ...one, total: sum(values), points: pointsOf(values) };
  });
  const columns = Array.from({ length: POINTS }, (_, at) => {
    const parts = series.map((one) => ({ ...one, value: one.points[at] ?? 0 }));
    return {
      parts,
      title: parts.map(({ label, value }) => `${label}: ${compact(value)}`).join(', '),
    };
  });
  const scale = scaleFor(
    Math.max(...columns.map(({ parts }) => sum(parts.map(({ value }) => value)))),
    HEIGHT,
  );
  const totals = series.map(({ label, total }) => `${label}: ${figure(total)}.`).join(' ');
  return (
    <Card title="Tasks per minute" aside={<Legend place="end" entries={SERIES} />}>
      <Plot
        description={`Tasks in ${counted(hours, 'hour')}. ${totals}`}
        scale={scale}
        labels={clockLabels(hours * 60)}
      >
        <Columns scale={scale} columns={columns} />
      </Plot>
    </Card>
  );
};

interface UsageChartProps {
  readonly title: string;
  readonly aside?: Child;
  readonly values: readonly number[];
  readonly limit: number | undefined;
}

export const UsageChart: FC<UsageChartProps> = ({ title, aside, values, limit }) => {
  const points = pointsOf(values);
  const scale = scaleFor(Math.max(...points, (limit ?? 0) * 1.1), HEIGHT);
  return (
    <Card title={title} aside={aside}>
      <Plot
        description={`${title}: at most ${figure(Math.max(...values))}.`}
        scale={scale}
        labels={clockLabels(values.length)}
      >
        <Area scale={scale} values={points} tone="s1" />
        {limit !== undefined && (
          <g class="warn">
            <line class="rule" x2="100%" y1={scale.y(limit)} y2={scale.y(limit)} />
            <text class="ink" x="100%" y={scale.y(limit) - 6} text-anchor="end">
              Limit {compact(limit)}
            </text>
          </g>
        )}
      </Plot>
    </Card>
  );
};

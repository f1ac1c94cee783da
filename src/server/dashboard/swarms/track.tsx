import type { FC } from 'hono/jsx';

import { duration, percent } from '../../../base/core/format';
import { DAY_MS, HOUR_MS } from '../../../base/core/time';
import { type TimeInterval, type Span, SPAN_LABELS, type SpanKind } from './spans';

export interface TimeAxis {
  readonly ticks: readonly number[];
  /** Maps a time to its position on the axis, clamped to the range 0 to 1. */
  share(time: number): number;
  timeAt(share: number): number;
  x(time: number): string;
  /** Formats a time relative to the start of the axis, such as "4:40". */
  label(time: number): string;
}

const STEPS_MS = [
  ...[0.1, 0.2, 0.5, 1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 900, 1800].map(
    (seconds) => seconds * 1000,
  ),
  ...[1, 2, 3, 6, 12, 24, 48, 120, 240].map((hours) => hours * HOUR_MS),
];
const MAX_STEPS = 6;

/**
 * Creates the time axis for a period.
 *
 * @param filled the fraction of the width that the period occupies, leaving the rest for notes and scheduled retries
 */
export function timeAxis({ from, to }: TimeInterval, filled = 1): TimeAxis {
  const length = Math.max(to - from, 100);
  const step =
    STEPS_MS.find((ms) => length <= ms * MAX_STEPS) ??
    Math.ceil(length / MAX_STEPS / DAY_MS) * DAY_MS;
  const share = (time: number) => Math.min(1, Math.max(0, ((time - from) / length) * filled));
  return {
    ticks: Array.from({ length: Math.floor(length / step) + 1 }, (_, at) => from + at * step),
    share,
    timeAt: (at) => from + (at / filled) * length,
    x: (time) => percent(share(time)),
    label(time) {
      const ms = Math.max(0, time - from);
      if (step < 1000) return `${(ms / 1000).toFixed(1)}s`;
      if (length >= HOUR_MS) return ms === 0 ? '0' : duration(ms).replace(/ 00.$/, '');
      const seconds = Math.round(ms / 1000);
      return `${Math.floor(seconds / 60)}:${String(seconds % 60).padStart(2, '0')}`;
    },
  };
}

export const Grid: FC<{ axis: TimeAxis }> = ({ axis }) => (
  <>
    {axis.ticks.map((tick) => (
      <line class="grid" x1={axis.x(tick)} x2={axis.x(tick)} y2="32" />
    ))}
  </>
);

const BARS = {
  running: { class: 'bar running', y: 9, height: 14, rx: 3 },
  succeeded: { class: 'bar done', y: 9, height: 14, rx: 3 },
  snoozed: { class: 'bar retrying', y: 9, height: 14, rx: 3 },
  canceled: { class: 'bar canceled', y: 9, height: 14, rx: 3 },
  failed: { class: 'failed', y: 9.5, height: 13, rx: 3 },
  waiting: { class: 'children', y: 12.5, height: 7, rx: 2 },
} as const;

/**
 * Every bar is at least `MIN_BAR` wide, so that it stays visible. The bar of a failed attempt shows a cross if it is at
 * least `MIN_CROSSED` wide. Both widths are fractions of the axis.
 */
const MIN_BAR = 0.006;
const MIN_CROSSED = 0.025;

const Shape: FC<{ kind: SpanKind; x: number; width: number; title?: string }> = ({
  kind,
  x,
  width,
  title,
}) => {
  if (kind === 'queued' || kind === 'backoff') {
    const [look, y] = kind === 'queued' ? ['in-queue', 16.5] : ['backoff', 16];
    return <line class={look} x1={percent(x)} x2={percent(x + width)} y1={y} y2={y} />;
  }
  return (
    <>
      <rect {...BARS[kind]} x={percent(x)} width={percent(Math.max(width, MIN_BAR))}>
        {title && <title>{title}</title>}
      </rect>
      {kind === 'failed' && width >= MIN_CROSSED && (
        <svg x={percent(x + width / 2)} overflow="visible">
          <path class="cross" d="M-2.5 13.5l5 5m0-5l-5 5" />
        </svg>
      )}
    </>
  );
};

export const describeSpan = ({ kind, from, to }: Span, axis: TimeAxis): string =>
  `${SPAN_LABELS[kind]}: ${axis.label(from)} to ${axis.label(to)}`;

/** Draws the bars of one timeline row. The enclosing `svg` must be 32 pixels high. */
export const Spans: FC<{ spans: readonly Span[]; axis: TimeAxis }> = ({ spans, axis }) => (
  <>
    {spans.map((span) => (
      <Shape
        kind={span.kind}
        x={axis.share(span.from)}
        width={axis.share(span.to) - axis.share(span.from)}
        title={describeSpan(span, axis)}
      />
    ))}
  </>
);

/** The timeline's legend, limited to the span kinds that occur in `spans`. */
export const SpanLegend: FC<{ spans: readonly Span[] }> = ({ spans }) => (
  <ul class="legend">
    {(Object.keys(SPAN_LABELS) as SpanKind[])
      .filter((kind) => spans.some((span) => span.kind === kind))
      .map((kind) => (
        <li>
          <svg viewBox="0 8 24 16" aria-hidden="true">
            <Shape kind={kind} x={0.03} width={0.94} />
          </svg>
          {SPAN_LABELS[kind]}
        </li>
      ))}
  </ul>
);

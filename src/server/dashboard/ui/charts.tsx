import type { Child, FC, PropsWithChildren } from 'hono/jsx';

import { compact, percent, sum } from '../../../base/core/format';
import type { Tone } from './state';

/*
 * The CSP forbids inline styles, so every size that depends on data is an SVG attribute. x is in percent and y in pixels,
 * so that text keeps its size at any width.
 */

export interface Part {
  readonly tone: Tone;
  readonly value: number;
}

/** A horizontal stacked bar. `mark` adds a notch at that fraction of the width, from 0 to 1. */
export const Meter: FC<{ parts: readonly Part[]; total?: number; mark?: number }> = ({
  parts,
  total = 0,
  mark,
}) => {
  const shown = parts.filter(({ value }) => value > 0);
  const values = shown.map(({ value }) => value);
  const whole = Math.max(total, sum(values));
  const starts = values.map((_, at) => sum(values.slice(0, at)) / whole);
  return (
    <svg class="meter" aria-hidden="true">
      {shown.map(({ tone, value }, at) => (
        <rect
          class={`bar ${tone}`}
          x={percent(starts[at] ?? 0)}
          width={percent(value / whole)}
          height="100%"
        />
      ))}
      {starts
        .slice(1)
        .concat(mark ?? [])
        .map((x) => (
          <line class="notch" x1={percent(x)} x2={percent(x)} y2="100%" />
        ))}
    </svg>
  );
};

export const Legend: FC<{
  entries: readonly { tone: Tone; label: Child }[];
  place?: 'end' | 'inset';
}> = ({ entries, place = '' }) => (
  <ul class={`legend ${place}`}>
    {entries.map(({ tone, label }) => (
      <li>
        <span class={`dot ${tone}`} />
        {label}
      </li>
    ))}
  </ul>
);

export interface Scale {
  readonly height: number;
  readonly ticks: readonly number[];
  y(value: number): number;
}

/** Builds a y-axis scale from 0, with at most four round steps. The default `minStep` of 1 suits counts. */
export function scaleFor(max: number, height: number, minStep = 1): Scale {
  const rough = Math.max(max / 4, minStep);
  const power = 10 ** Math.floor(Math.log10(rough));
  const step = power * ([1, 2, 5].find((factor) => factor * power >= rough) ?? 10);
  const steps = Math.max(1, Math.ceil(max / step));
  return {
    height,
    ticks: Array.from({ length: steps + 1 }, (_, at) => at * step),
    y: (value) => +(height - (value / (steps * step)) * height).toFixed(1),
  };
}

export interface AxisLabel {
  /** Position along the x-axis, from 0 to 1. */
  readonly x: number;
  readonly text: string;
  /** An ISO timestamp. If it is set, `browser.js` replaces `text` with the hour and minute in the user's time zone. */
  readonly time?: string;
  /** Whether the label is hidden on narrow screens. */
  readonly isMinor?: boolean;
}

interface PlotProps {
  /** What the chart shows, for screen readers. */
  readonly description: string;
  readonly scale: Scale;
  readonly labels: readonly AxisLabel[];
  readonly format?: (value: number) => string;
}

/** The axes of a chart. The children draw the data. */
export const Plot: FC<PropsWithChildren<PlotProps>> = ({
  description,
  scale,
  labels,
  format = compact,
  children,
}) => (
  <figure class="chart">
    <svg height={scale.height} role="img" aria-label={description}>
      {scale.ticks.map((tick) => (
        <>
          <line
            class={tick === 0 ? 'axis' : 'grid'}
            x2="100%"
            y1={scale.y(tick)}
            y2={scale.y(tick)}
          />
          <text x="-10" y={scale.y(tick) + 4} text-anchor="end">
            {format(tick)}
          </text>
        </>
      ))}
      {children}
      {labels.map(({ x, text, time, isMinor }) => (
        <text
          x={percent(x)}
          y={scale.height + 19}
          text-anchor={x > 0.98 ? 'end' : 'middle'}
          class={isMinor ? 'minor' : undefined}
          data-clock={time}
        >
          {text}
        </text>
      ))}
    </svg>
  </figure>
);

/** Width of a column, as a fraction of the distance between column centres. */
const COLUMN_WIDTH = 0.68;

export const columnAt = (at: number, count: number): { x: string; width: string } => ({
  x: percent((at + (1 - COLUMN_WIDTH) / 2) / count),
  width: percent(COLUMN_WIDTH / count),
});

/** Renders evenly spaced stacked columns. Each column's title is shown as its tooltip. */
export const Columns: FC<{
  scale: Scale;
  columns: readonly { title: string; parts: readonly Part[] }[];
}> = ({ scale, columns }) => (
  <>
    {columns.map(({ title, parts }, at) => {
      const shown = parts.filter(({ value }) => value > 0);
      let top = 0;
      const bars = shown.map(({ tone, value }) => {
        top += value;
        const height = Math.max(1, scale.height - scale.y(value)).toFixed(1);
        return (
          <rect
            class={`bar ${tone}`}
            {...columnAt(at, columns.length)}

            y={scale.y(top)}
            height={height}
            rx="1"
          />
        );
      });
      return (
        bars.length > 0 && (
          <g>
            <title>{title}</title>
            {bars}
          </g>
        )
      );
    })}
  </>
);

/**
 * An area chart. The last value is omitted if it is lower than the previous value, because its interval is still
 * incomplete and the drop would be misleading.
 */
export const Area: FC<{ scale: Scale; values: readonly number[]; tone: Tone }> = ({
  scale,
  values,
  tone,
}) => {
  const last = Math.max(1, values.length - 1);
  const shown = (values.at(-1) ?? 0) < (values.at(-2) ?? 0) ? values.slice(0, -1) : values;
  const points = shown.map((value, at) => `${at},${scale.y(value)}`).join(' ');
  return (
    <svg
      class={tone}
      viewBox={`0 0 ${last} ${scale.height}`}
      preserveAspectRatio="none"
      overflow="visible"
    >
      <polygon
        class="area"
        points={`0,${scale.height} ${points} ${shown.length - 1},${scale.height}`}
      />
      <polyline class="curve" points={points} />
    </svg>
  );
};

export const Sparkline: FC<{ values: readonly number[] }> = ({ values }) => (
  <svg class="spark" aria-hidden="true" overflow="visible">
    <Area
      scale={scaleFor(Math.max(0, ...values), 22)}
      values={values}
      tone={sum(values) > 0 ? 'done' : 'queued'}
    />
  </svg>
);

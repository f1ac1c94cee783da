import type { FC } from 'hono/jsx';

import { counted, sum } from '../../../base/core/format';
import type { DailyCost, Forecast } from '../../../llm/costReports/dailyCosts';
import { formatCost, formatDollars } from '../../../llm/costReports/format';
import type { Breakdown } from '../../../llm/costReports/report';
import { DAYS_KEPT } from '../../../llm/spending/history';
import { addDays, daysBetween } from '../../../llm/spending/periods';
import { Card } from '../ui/cards';
import { columnAt, Columns, Legend, Plot, scaleFor } from '../ui/charts';
import { dayTitle, type Period } from './period';

/** Chart colours for the three most expensive models. All other models share the colour `s4`. */
export const MODEL_TONES = ['s1', 's2', 's3'] as const;

const HEIGHT = 268;
/** The smallest step on the y-axis, in dollars. */
const MIN_STEP = 0.0001;

interface ChartProps {
  readonly period: Period;
  readonly models: Breakdown['models'];
  readonly days: readonly DailyCost[];
  readonly forecast: Forecast | undefined;
}

export const CostChart: FC<ChartProps> = ({ period, models, days, forecast }) => {
  const slots = daysBetween(period.from, period.to);
  const highest = Math.max(0, ...days.map(({ total }) => total));
  const scale = scaleFor(highest || 1, HEIGHT, MIN_STEP);
  const toneAt = (at: number) => MODEL_TONES[at] ?? ('s4' as const);
  const columns = slots.map((day, at) => {
    const { total = 0, byModel = [] } = days[at] ?? {};
    const rest = models.length > MODEL_TONES.length ? +(total - sum(byModel)).toFixed(9) : 0;
    const parts = [...byModel, rest].map((value, rank) => ({ tone: toneAt(rank), value }));
    return { title: `${dayTitle(day)}: ${formatDollars(total)}`, parts };
  });
  const every = Math.ceil(slots.length / 7);
  const anchor = Math.max(0, slots.indexOf(period.today));
  const labels = slots.flatMap((day, at) =>
    (at - anchor) % every === 0
      ? [
          {
            x: (at + 0.5) / slots.length,
            text: day === period.today ? 'Today' : dayTitle(day),
            isMinor: (at - anchor) % (2 * every) !== 0,
          },
        ]
      : [],
  );
  const isOld = period.from < addDays(period.today, -DAYS_KEPT);
  const description = `Daily cost from ${period.from} to ${period.to}, at most ${formatDollars(highest)}.`;
  return (
    <Card
      title="Daily cost by model"
      aside={forecast && <small class="end">Dashed: forecast</small>}
      footer={
        isOld &&
        `Days older than ${DAYS_KEPT} days may be missing from the chart. The totals include them.`
      }
    >
      <Legend
        place="inset"
        entries={seriesOf(models).map(([name, cost], at) => ({
          tone: toneAt(at),
          label: (
            <>
              {name} <b>{cost}</b>
            </>
          ),
        }))}
      />
      <Plot
        description={description}
        scale={scale}
        labels={labels}
        format={(tick) => `$${+tick.toPrecision(3)}`}
      >
        <g class="gapped">
          <Columns scale={scale} columns={columns} />
        </g>
        {forecast &&
          slots.map(
            (_day, at) =>
              at >= days.length && (
                <rect
                  class="forecast"
                  {...columnAt(at, slots.length)}
                  y={scale.y(forecast.daily)}
                  height={HEIGHT - scale.y(forecast.daily)}
                  rx="2"
                />
              ),
          )}
      </Plot>
    </Card>
  );
};

function seriesOf(models: Breakdown['models']): (readonly [name: string, cost: string])[] {
  const series = models.map((one) => [one.model, formatCost(one)] as const);
  const others = models.slice(MODEL_TONES.length);
  if (others.length <= 1) return series;
  const cost = formatCost({
    cost_usd: sum(others.map((one) => one.cost_usd ?? 0)),
    unpriced_calls: sum(others.map((one) => one.unpriced_calls ?? 0)),
  });
  return [...series.slice(0, MODEL_TONES.length), [counted(others.length, 'other'), cost]];
}

import { type Meter, type MetricOptions, metrics } from '@opentelemetry/api';

import { ATTRIBUTE, OWN } from '../../../src/base/telemetry/attributes';
import { instruments } from '../../../src/base/telemetry/instruments';
import { withGenerated } from '../generatedPart';
import { blocks, code, table } from '../markdown';

const MEANINGS: Readonly<Record<keyof typeof OWN, string>> = {
  taskId: 'The task ID',
  taskKey: 'The idempotency key',
  intent: 'The intent',
  attempt: 'The attempt number',
  crashes: "The task's crash count, unless it is 0",
  runEnd: 'How the execution ended',
  result: 'How the delivery ended, such as `done`, `retried` or `duplicate`',
  reason: "A dead letter's reason, or the state of a duplicate's original",
  delay: 'Seconds until the retry',
  rateLimit: 'The name of the rate limit',
  rateLimitWait: 'Seconds that the LLM request waited',
  waitedFor: 'The limit that the LLM request waited for',
};

/** Returns the page on OpenTelemetry, with its attributes and metrics. */
export function renderTraces(): string {
  const own = (Object.keys(OWN) as (keyof typeof OWN)[]).map((key) => [
    code(OWN[key]),
    MEANINGS[key],
  ]);
  const standard = Object.values(ATTRIBUTE).sort().map(code).join(', ');
  return withGenerated(
    'reference/operations/traces.md',
    blocks(
      table(['Attribute', 'Value'], own),
      `Spans and metrics also use these attributes of OpenTelemetry and n8n: ${standard}.`,
    ),
    table(['Metric', 'Type', 'Unit', 'Description'], instrumentRows()),
  );
}

/** Lists the instruments by registering a meter that records their creation. */
function instrumentRows(): string[][] {
  const rows: string[][] = [];
  const recorder =
    (type: string) =>
    (name: string, { unit = '', description = '' }: MetricOptions) =>
      rows.push([code(name), type, code(unit), description]);
  const meter = { createCounter: recorder('counter'), createHistogram: recorder('histogram') };
  metrics.setGlobalMeterProvider({ getMeter: () => meter as unknown as Meter });
  instruments();
  metrics.disable();
  return rows;
}

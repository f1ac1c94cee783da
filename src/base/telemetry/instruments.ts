import { createNoopMeter, metrics, type Meter, type MeterProvider } from '@opentelemetry/api';

import { SCOPE } from './traceContext';

/** Histogram bucket bounds from OpenTelemetry's semantic conventions. `MESSAGING` and `CHAT` are in seconds. */
const MESSAGING = [0.005, 0.01, 0.025, 0.05, 0.075, 0.1, 0.25, 0.5, 0.75, 1, 2.5, 5, 7.5, 10];
const CHAT = [
  0.01, 0.02, 0.04, 0.08, 0.16, 0.32, 0.64, 1.28, 2.56, 5.12, 10.24, 20.48, 40.96, 81.92,
];
const TOKENS = Array.from({ length: 14 }, (_, power) => 4 ** power);

let provider: MeterProvider | undefined;
let current: ReturnType<typeof createInstruments> | undefined;

/** Returns the metric instruments, or undefined if no OpenTelemetry meter provider is registered. */
export function instruments(): typeof current {
  const registered = metrics.getMeterProvider();
  if (provider !== registered) {
    provider = registered;
    const meter = provider.getMeter(SCOPE);
    current = meter === createNoopMeter() ? undefined : createInstruments(meter);
  }
  return current;
}

function createInstruments(meter: Meter) {
  const counter = (name: string, unit: string, description: string) =>
    meter.createCounter(name, { unit, description });
  const histogram = (name: string, unit: string, bounds: number[], description: string) =>
    meter.createHistogram(name, {
      unit,
      description,
      advice: { explicitBucketBoundaries: bounds },
    });
  const seconds = (name: string, bounds: number[], description: string) =>
    histogram(name, 's', bounds, description);
  return {
    sent: counter(
      'messaging.client.sent.messages',
      '{message}',
      'Messages sent, including failed sends',
    ),
    sendDuration: seconds(
      'messaging.client.operation.duration',
      MESSAGING,
      'Time until the publisher confirm',
    ),
    consumed: counter('messaging.client.consumed.messages', '{message}', 'Received deliveries'),
    processDuration: seconds(
      'messaging.process.duration',
      MESSAGING,
      'Time until the acknowledgement',
    ),
    settled: counter('agent_swarm.deliveries.settled', '{delivery}', 'Deliveries by result'),
    chatDuration: seconds(
      'gen_ai.client.operation.duration',
      CHAT,
      'LLM request duration, excluding waits',
    ),
    tokens: histogram(
      'gen_ai.client.token.usage',
      '{token}',
      TOKENS,
      'Tokens used by LLM requests',
    ),
    rateLimitWait: seconds(
      'agent_swarm.rate_limit.wait.duration',
      CHAT,
      'Time spent waiting for rate limits',
    ),
  };
}

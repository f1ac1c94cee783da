import { ChatSpan } from '../../../../src/base/telemetry/chatSpan';
import { recordTelemetry, type RecordedTelemetry } from '../../../support/mocks/recordTelemetry';

const DURATION = 'gen_ai.client.operation.duration';
const WAIT = 'agent_swarm.rate_limit.wait.duration';
const call = {
  model: 'm',
  provider: 'openai',
  rateLimit: 'b',
  execution: '7',
  traceparent: undefined,
};

let recorded: RecordedTelemetry;
let now = 0;
beforeEach(() => {
  recorded = recordTelemetry();
  now = 0;
  jest.spyOn(performance, 'now').mockImplementation(() => now);
});
afterEach(() => {
  jest.restoreAllMocks();
  recorded.stop();
});

const valuesOf = (name: string) =>
  recorded.values
    .filter(({ metric }) => metric === name)
    .map(({ value, attributes }) => [value, attributes['error.type']]);

test('the duration of a retried LLM request excludes the rate limit wait between its attempts', () => {
  const span = new ChatSpan(call);
  now = 5_000;
  span.granted(5_000, undefined);
  now = 6_000;
  span.repeats('429');
  now = 66_000;
  span.granted(60_000, 'blocked');
  now = 68_000;
  span.ended(undefined);
  expect(valuesOf(DURATION)).toEqual([[3, undefined]]);
  expect(valuesOf(WAIT)).toEqual([
    [5, undefined],
    [60, undefined],
  ]);
  expect(recorded.spans).toMatchObject([
    {
      name: 'chat m',
      attributes: { 'n8n.execution.id': '7' },
      events: [
        ['attempt failed', { 'error.type': '429' }],
        [
          'asked again',
          { 'agent_swarm.rate_limit.wait': 60, 'agent_swarm.rate_limit.waited_for': 'blocked' },
        ],
      ],
    },
  ]);
});

test('a request whose retry times out at the rate limiter records only the duration of its first attempt', () => {
  const span = new ChatSpan(call);
  span.granted(0, undefined);
  now = 1_000;
  span.repeats('429');
  now = 21_000;
  span.refused('too_late');
  expect(valuesOf(DURATION)).toEqual([[1, 'too_late']]);
  expect(recorded.spans).toMatchObject([{ name: 'chat m', failed: true }]);
});

test('if the traceparent is invalid, the span for waiting at the rate limiter becomes the parent of the request span', () => {
  const span = new ChatSpan({ ...call, traceparent: 'x' });
  span.granted(1, 'calls');
  span.ended(undefined);
  const [wait, asked] = recorded.spans;
  expect(asked?.parentSpanId).toBe(wait?.spanId);
});

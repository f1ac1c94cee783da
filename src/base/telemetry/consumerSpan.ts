import { SpanKind, SpanStatusCode, type Attributes, type Span } from '@opentelemetry/api';

import { errorTypeOf, type RunError, type RunResult } from '../domain/outcome';
import type { Delivery } from '../domain/message';
import type { AcquireLeaseResult, SettleResult, Task } from '../domain/task';
import { HEADER } from '../domain/names';
import { ATTRIBUTE, OWN } from './attributes';
import { instruments } from './instruments';
import { contextOf, headersIn, tracer } from './traceContext';

/** The result attribute of a delivery that was not acked, and that RabbitMQ will redeliver. */
const RETURNED = 'returned';

/**
 * Records a span from a delivery's arrival to its ack. The span is the parent of everything the delivery causes: the
 * execution, child tasks, retries and the dead letter.
 *
 * @param work receives the span if it is being recorded, and resolves to undefined if the message will be redelivered
 */
export async function inConsumerSpan(
  delivery: Delivery,
  queue: string,
  work: (delivery: Delivery, span?: ConsumerSpan) => Promise<SettleResult | undefined>,
): Promise<SettleResult | undefined> {
  const attributes = {
    [ATTRIBUTE.messagingSystem]: 'rabbitmq',
    [ATTRIBUTE.messagingSystemName]: 'rabbitmq',
    [ATTRIBUTE.operationName]: 'process',
    [ATTRIBUTE.destination]: queue,
  };
  const span = tracer().startSpan(
    `process ${queue}`,
    { kind: SpanKind.CONSUMER, attributes },
    contextOf(delivery.headers[HEADER.traceparent]),
  );
  const recorded = span.isRecording() ? new ConsumerSpan(span, delivery) : undefined;
  instruments()?.consumed.add(1, attributes);
  const startedAt = performance.now();
  try {
    const headers = headersIn(span, delivery.headers);
    const traced = headers === delivery.headers ? delivery : { ...delivery, headers };
    const result = await work(traced, recorded);
    recorded?.settled(result);
    instruments()?.settled.add(1, { ...attributes, ...resultAttributes(result) });
    instruments()?.processDuration.record((performance.now() - startedAt) / 1000, {
      ...attributes,
      ...failureOf(result),
    });
    return result;
  } finally {
    span.end();
  }
}

export class ConsumerSpan {
  /**
   * The type of the run's error. It is preferred for `error.type`, because it is more specific than the dead-letter
   * reason.
   */
  private runError: string | undefined;

  constructor(
    private readonly span: Span,
    { body, properties, headers, routingKey }: Delivery,
  ) {
    // Use the original routing key, because a retry arrives with the routing key of the delay queues.
    const { [HEADER.originKey]: origin = routingKey } = headers;
    span.setAttributes({
      [ATTRIBUTE.operationType]: 'process',
      [ATTRIBUTE.bodySize]: body.length,
      [ATTRIBUTE.messageId]: properties.messageId,
      [ATTRIBUTE.conversationId]: properties.correlationId,
      [ATTRIBUTE.routingKey]: typeof origin === 'string' && origin !== '' ? origin : undefined,
    });
  }

  acquired({ key, reference }: Task, result: AcquireLeaseResult): void {
    this.span.setAttributes({
      [OWN.taskKey]: key,
      [OWN.taskId]: reference.task_id,
      [OWN.intent]: reference.intent,
    });
    this.span.addEvent('acquire lease', { [OWN.result]: result.kind });
    if (result.kind !== 'acquired') return;
    this.span.setAttribute(OWN.attempt, result.attemptInfo.attempt);
    if (result.crashes > 0) this.span.setAttribute(OWN.crashes, result.crashes);
  }

  ran(result: RunResult): void {
    const end: { kind: string; error?: RunError } = result.kind === 'ended' ? result.end : result;
    const { kind, error } = end;
    this.runError = error && errorTypeOf(error);
    this.span.setAttributes({ [ATTRIBUTE.executionId]: error?.execution });
    this.span.addEvent('run ended', {
      [OWN.runEnd]: kind,
      ...(this.runError !== undefined && { [ATTRIBUTE.errorType]: this.runError }),
    });
  }

  settled(result: SettleResult | undefined): void {
    const failure = failureOf(result);
    this.span.setAttributes({ ...resultAttributes(result), ...delayOf(result), ...failure });
    if (!failure) return;
    if (this.runError !== undefined) this.span.setAttribute(ATTRIBUTE.errorType, this.runError);
    this.span.setStatus({ code: SpanStatusCode.ERROR });
  }
}

/** Returns the low-cardinality result and reason attributes of a settled delivery. */
function resultAttributes(result: SettleResult | undefined): Attributes {
  if (!result) return { [OWN.result]: RETURNED };
  switch (result.kind) {
    case 'dead_lettered':
      return { [OWN.result]: 'dead_lettered', [OWN.reason]: result.reason };
    case 'retried':
      return { [OWN.result]: result.counts ? 'retried' : 'snoozed' };
    case 'dropped':
      return { [OWN.result]: 'duplicate', [OWN.reason]: result.state };
    default:
      return { [OWN.result]: result.kind };
  }
}

function delayOf(result: SettleResult | undefined): Attributes {
  if (!result) return {};
  if ('retry' in result) return { [OWN.delay]: result.retry.delayMs / 1000 };
  return 'delayMs' in result ? { [OWN.delay]: result.delayMs / 1000 } : {};
}

function failureOf(result: SettleResult | undefined): Attributes | undefined {
  if (result?.kind === 'dead_lettered') return { [ATTRIBUTE.errorType]: result.reason };
  if (result?.kind !== 'retried' || !result.counts) return undefined;
  return { [ATTRIBUTE.errorType]: 'execution_failed' };
}

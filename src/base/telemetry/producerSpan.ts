import { context, SpanKind, SpanStatusCode, type Attributes } from '@opentelemetry/api';

import { isAgentSwarmError } from '../core/errors';
import type { Outgoing } from '../domain/message';
import { HEADER, isDelayQueue } from '../domain/names';
import { ATTRIBUTE } from './attributes';
import { instruments } from './instruments';
import { contextOf, headersIn, tracer } from './traceContext';

/**
 * Publishes a message inside a producer span, and propagates that span in the `traceparent` header. The span's parent
 * is the message's previous `traceparent`, or else the active span.
 */
export async function inProducerSpan(
  message: Outgoing,
  send: (message: Outgoing) => Promise<void>,
): Promise<void> {
  const { name, kind } = destinationOf(message);
  const attributes = {
    [ATTRIBUTE.messagingSystem]: 'rabbitmq',
    [ATTRIBUTE.messagingSystemName]: 'rabbitmq',
    [ATTRIBUTE.operationName]: 'send',
    [ATTRIBUTE.operationType]: 'send',
    [kind]: name,
  };
  const parent = contextOf(message.headers[HEADER.traceparent], context.active());
  const options = { kind: SpanKind.PRODUCER, attributes };
  const span = tracer().startSpan(`send ${name}`, options, parent);
  if (span.isRecording()) span.setAttributes(messageInfo(message));
  const startedAt = performance.now();
  let error: Attributes | undefined;
  try {
    await send({ ...message, headers: headersIn(span, message.headers) });
  } catch (cause) {
    error = { [ATTRIBUTE.errorType]: isAgentSwarmError(cause) ? cause.code : 'internal_error' };
    span.setAttributes(error).setStatus({ code: SpanStatusCode.ERROR });
    throw cause;
  } finally {
    span.end();
    const outcome = { ...attributes, ...error };
    instruments()?.sent.add(1, outcome);
    instruments()?.sendDuration.record((performance.now() - startedAt) / 1000, outcome);
  }
}

/**
 * Returns a message's destination queue or exchange, and the attribute under which to record it. Routing keys are
 * omitted because of their high cardinality.
 */
function destinationOf({ exchange, routingKey, headers }: Outgoing): {
  readonly name: string;
  readonly kind: typeof ATTRIBUTE.destination | typeof ATTRIBUTE.destinationTemplate;
} {
  if (exchange !== '' && !isDelayQueue(exchange)) {
    return { name: exchange, kind: ATTRIBUTE.destinationTemplate };
  }
  const queue = exchange === '' ? undefined : headers[HEADER.queue];
  return { name: typeof queue === 'string' ? queue : routingKey, kind: ATTRIBUTE.destination };
}

function messageInfo({ exchange, routingKey, messageId, body, properties }: Outgoing): Attributes {
  return {
    ...(exchange !== '' &&
      !isDelayQueue(exchange) && {
        [ATTRIBUTE.destination]: [exchange, routingKey].filter(Boolean).join(':'),
        [ATTRIBUTE.routingKey]: routingKey || undefined,
      }),
    [ATTRIBUTE.messageId]: messageId,
    [ATTRIBUTE.bodySize]: body.length,
    [ATTRIBUTE.conversationId]: properties.correlationId,
  };
}

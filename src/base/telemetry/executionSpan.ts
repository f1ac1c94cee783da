import { SpanStatusCode } from '@opentelemetry/api';

import { errorTypeOf, type RunEnd } from '../domain/outcome';
import { ATTRIBUTE, OWN } from './attributes';
import { contextOf, readSpanContext, tracer } from './traceContext';

/**
 * Starts a span for one task of an execution, in the process that runs the execution.
 *
 * @returns a function that ends the span
 */
export function startExecutionSpan(run: {
  /** The n8n execution ID. */
  readonly execution: string;
  readonly taskId: string;
  /** Trace context of the delivery. */
  readonly traceparent: string | undefined;
  /** The trace context of n8n's own span for the execution, if any. It is added as a span link. */
  readonly hostTraceparent: string | undefined;
}): (end: RunEnd) => void {
  const host = readSpanContext(run.hostTraceparent);
  const span = tracer().startSpan(
    'execution',
    {
      attributes: { [ATTRIBUTE.executionId]: run.execution, [OWN.taskId]: run.taskId },
      links: host ? [{ context: host }] : [],
    },
    contextOf(run.traceparent),
  );
  return (end) => {
    span.setAttribute(OWN.runEnd, end.kind);
    if ('error' in end) {
      span.setAttribute(ATTRIBUTE.errorType, errorTypeOf(end.error));
      span.setStatus({ code: SpanStatusCode.ERROR });
    }
    span.end();
  };
}

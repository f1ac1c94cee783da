import { SpanStatusCode } from '@opentelemetry/api';

import { errorTypeOf, type RunEnd } from '../domain/outcome';
import { ATTRIBUTE, OWN } from './attributes';
import { contextOf, readSpanContext, tracer } from './traceContext';

/**
 * Records a task's part of an execution, in the process that runs it.
 *
 * @returns a function that ends the span
 */
export function startExecutionSpan(run: {
  /** Id of the host's execution. */
  readonly execution: string;
  readonly taskId: string;
  /** Trace context of the delivery. */
  readonly traceparent: string | undefined;
  /** Trace context of the host's own span for the execution, if it has one. The span links to it. */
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

import {
  isSpanContextValid,
  ROOT_CONTEXT,
  trace,
  type Context,
  type Span,
  type SpanContext,
  type Tracer,
} from '@opentelemetry/api';

import { type Headers, TRACEPARENT } from '../domain/message';
import { HEADER } from '../domain/names';

/** Instrumentation scope of the spans and metrics of this package. */
export const SCOPE = 'n8n-nodes-agent-swarm';

/** Call it for each span: n8n registers its provider late, and another one when its settings change. */
export function tracer(): Tracer {
  return trace.getTracer(SCOPE);
}

export function readSpanContext(traceparent: unknown): SpanContext | undefined {
  const parts = typeof traceparent === 'string' && TRACEPARENT.exec(traceparent);
  if (!parts) return undefined;
  const [, , traceId = '', spanId = '', flags = ''] = parts;
  return { traceId, spanId, traceFlags: parseInt(flags, 16), isRemote: true };
}

/** The context for a span whose parent is this traceparent. */
export function contextOf(traceparent: unknown, otherwise: Context = ROOT_CONTEXT): Context {
  const parent = readSpanContext(traceparent);
  return parent ? trace.setSpanContext(ROOT_CONTEXT, parent) : otherwise;
}

/** Adds the traceparent of a span. Without a provider the span is invalid, and the headers stay as they are. */
export function headersIn(span: Span, headers: Headers): Headers {
  const spanContext = span.spanContext();
  if (!isSpanContextValid(spanContext)) return headers;
  const { traceId, spanId, traceFlags } = spanContext;
  const flags = traceFlags.toString(16).padStart(2, '0');
  return { ...headers, [HEADER.traceparent]: `00-${traceId}-${spanId}-${flags}` };
}

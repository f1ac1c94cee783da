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

/**
 * Returns the tracer. Do not cache it: n8n registers its tracer provider late, and replaces it when the settings
 * change.
 */
export function tracer(): Tracer {
  return trace.getTracer(SCOPE);
}

export function readSpanContext(traceparent: unknown): SpanContext | undefined {
  const parts = typeof traceparent === 'string' && TRACEPARENT.exec(traceparent);
  if (!parts) return undefined;
  const [, , traceId = '', spanId = '', flags = ''] = parts;
  return { traceId, spanId, traceFlags: parseInt(flags, 16), isRemote: true };
}

/**
 * Returns a context whose parent span is `traceparent`.
 *
 * @param otherwise the context to return if `traceparent` is missing or invalid
 */
export function contextOf(traceparent: unknown, otherwise: Context = ROOT_CONTEXT): Context {
  const parent = readSpanContext(traceparent);
  return parent ? trace.setSpanContext(ROOT_CONTEXT, parent) : otherwise;
}

/**
 * Returns the headers with the span's `traceparent` added. They are returned unchanged if the span is invalid, as when
 * tracing is off.
 */
export function headersIn(span: Span, headers: Headers): Headers {
  const spanContext = span.spanContext();
  if (!isSpanContextValid(spanContext)) return headers;
  const { traceId, spanId, traceFlags } = spanContext;
  const flags = traceFlags.toString(16).padStart(2, '0');
  return { ...headers, [HEADER.traceparent]: `00-${traceId}-${spanId}-${flags}` };
}

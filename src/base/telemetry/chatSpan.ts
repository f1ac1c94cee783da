import { SpanKind, SpanStatusCode, trace, type Attributes, type Span } from '@opentelemetry/api';

import { ATTRIBUTE, OWN } from './attributes';
import { instruments } from './instruments';
import { contextOf, tracer } from './traceContext';

export interface ChatCall {
  readonly model: string;
  readonly provider: string;
  readonly rateLimit: string;
  /** The n8n execution ID. */
  readonly execution: string | undefined;
  /** Trace context of the delivery that the execution works on. */
  readonly traceparent: string | undefined;
}

/**
 * Traces an LLM request, with one span for the rate limit wait (if any) and one for the request itself. If the model
 * client retries, all attempts share the request span. Waits between attempts are recorded as span events, and are
 * excluded from the duration metric.
 */
export class ChatSpan {
  private parent;
  /** Low-cardinality attributes, which are safe to use on metrics. */
  private readonly metricAttributes: Attributes;
  /** Attributes set on both the wait span and the request span. */
  private readonly spanAttributes: Attributes;
  private readonly startedAt = Date.now();
  private span: Span | undefined;
  /** The total duration of the finished attempts, in ms. */
  private workedMs = 0;
  /** When the current attempt or wait began. */
  private since = performance.now();

  constructor(private readonly call: ChatCall) {
    const { model, provider, rateLimit, execution, traceparent } = call;
    this.parent = contextOf(traceparent);
    this.metricAttributes = {
      [ATTRIBUTE.genAiOperation]: 'chat',
      [ATTRIBUTE.genAiProvider]: provider,
      [ATTRIBUTE.genAiModel]: model,
    };
    this.spanAttributes = { [OWN.rateLimit]: rateLimit, [ATTRIBUTE.executionId]: execution };
  }

  /**
   * Records that the rate limit has admitted an attempt.
   *
   * @param waitedFor the limit that the request waited for, if any
   */
  granted(waitedMs: number, waitedFor: string | undefined): void {
    instruments()?.rateLimitWait.record(waitedMs / 1000, this.metricAttributes);
    const wait = {
      [OWN.rateLimitWait]: waitedMs / 1000,
      ...(waitedFor !== undefined && { [OWN.waitedFor]: waitedFor }),
    };
    this.lap();
    if (this.span) {
      this.span.addEvent('asked again', wait);
      return;
    }
    if (waitedFor !== undefined) {
      const waited = this.waitSpan(wait);
      waited.end();
      // If the request span would have no parent, make it a child of the wait span. This keeps them in one trace.
      if (!trace.getSpan(this.parent)) this.parent = trace.setSpan(this.parent, waited);
    }
    const attributes = { ...this.metricAttributes, ...this.spanAttributes, ...wait };
    const options = { kind: SpanKind.CLIENT, attributes };
    this.span = tracer().startSpan(`chat ${this.call.model}`, options, this.parent);
  }

  /**
   * Records a failed attempt that will be retried.
   *
   * @param type the error's HTTP status, code or name, never its message
   */
  repeats(type: string): void {
    this.workedMs += this.lap();
    this.span?.addEvent('attempt failed', { [ATTRIBUTE.errorType]: type });
  }

  /**
   * Records that an attempt was refused before it could be sent, for example by the rate limit.
   *
   * @param why a short identifier, never an error message
   */
  refused(why: string): void {
    const error = { [ATTRIBUTE.errorType]: why };
    instruments()?.rateLimitWait.record(this.lap() / 1000, { ...this.metricAttributes, ...error });
    if (this.span) this.end(error);
    else this.waitSpan(error).setStatus({ code: SpanStatusCode.ERROR }).end();
  }

  /** @param usage tokens as counted by the provider, if it reported them */
  ended(usage: { input: number; output?: number } | undefined): void {
    this.workedMs += this.lap();
    const count = (type: string, amount: number | undefined): void => {
      if (amount === undefined) return;
      instruments()?.tokens.record(amount, {
        ...this.metricAttributes,
        [ATTRIBUTE.tokenType]: type,
      });
    };
    count('input', usage?.input);
    count('output', usage?.output);
    this.span?.setAttributes({
      [ATTRIBUTE.inputTokens]: usage?.input,
      [ATTRIBUTE.outputTokens]: usage?.output,
    });
    this.end();
  }

  /** @param type HTTP status, code or name of the error, never its message */
  failed(type: string): void {
    this.workedMs += this.lap();
    this.end({ [ATTRIBUTE.errorType]: type });
  }

  private lap(): number {
    const now = performance.now();
    const ms = now - this.since;
    this.since = now;
    return ms;
  }

  private waitSpan(attributes: Attributes): Span {
    return tracer().startSpan(
      'wait for rate limit',
      { startTime: this.startedAt, attributes: { ...this.spanAttributes, ...attributes } },
      this.parent,
    );
  }

  private end(error?: Attributes): void {
    instruments()?.chatDuration.record(this.workedMs / 1000, {
      ...this.metricAttributes,
      ...error,
    });
    if (error) this.span?.setAttributes(error).setStatus({ code: SpanStatusCode.ERROR });
    this.span?.end();
  }
}

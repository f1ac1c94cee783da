import type { PlainResponse } from '../../../src/internal';
import { untilAborted } from '../langchain/interceptModel';
import { LlmRequest, type Meter, type Outcome, type RequestDescription } from './llmRequest';
import type { Reuse } from './reuse';

/** An LLM request that a metering adapter sends itself. Chat model requests are sent by LangChain instead. */
export interface PlainRequest<T> extends RequestDescription {
  readonly reuse?: PlainReuse<T> | undefined;
  /** Whether the request can be resent after a 429. False if its body is a stream. */
  readonly canResend: boolean;
  /**
   * Sends the request once. Provider errors are returned in the `RequestAttempt` rather than thrown.
   *
   * @param signal aborts when the task is stopped
   */
  send(signal: AbortSignal): Promise<RequestAttempt<T>>;
}

export interface PlainReuse<T> extends Reuse {
  restore(stored: PlainResponse): T;
}

export interface RequestAttempt<T> {
  /**
   * The request's outcome. It is a promise if the outcome is not known yet, for example for an unread stream. The
   * promise must not reject. A request that returns a promise here is never resent.
   */
  readonly outcome: Outcome | Promise<Outcome>;
  /** Returns the result, or throws the error, that the node would have received without metering. */
  deliver(): T;
}

/** The LLM requests of one node run. It ends the requests that are still open when the node has finished. */
export class NodeRequests {
  private readonly closing = new AbortController();
  /** The usage that is being recorded for requests that the node no longer waits for. */
  private readonly recordings: Promise<void>[] = [];

  /** @param onAbort cuts off the requests from `open` when the node has finished or the execution is cancelled */
  constructor(
    private readonly meter: Meter,
    private readonly onAbort?: () => void,
  ) {
    if (meter.cancelled?.aborted) this.abort();
    meter.cancelled?.addEventListener('abort', this.abort, { once: true });
  }

  /** Creates a request that the caller sends and ends. */
  open(described: RequestDescription): LlmRequest {
    return new LlmRequest(this.meter, described, this.closing.signal);
  }

  /**
   * @throws NodeOperationError if metering rejects the request
   * @throws any error that `RequestAttempt.deliver` throws
   */
  async send<T>(plain: PlainRequest<T>): Promise<T> {
    const request = this.open(plain);
    const reused = await request.begin();
    if (reused && plain.reuse) {
      await request.endReused();
      return plain.reuse.restore(reused);
    }
    const { stopped } = request;
    for (;;) {
      const { outcome, deliver } = await untilAborted(stopped, plain.send(stopped)).catch(
        async (error: unknown) => {
          await request.cutOff();
          throw error;
        },
      );
      if (outcome instanceof Promise) {
        const ended = untilAborted(AbortSignal.any([stopped, this.closing.signal]), outcome);
        const cutOff = () => request.cutOff();
        this.recordings.push(ended.then((late) => request.end(late), cutOff));
      } else if ('error' in outcome && plain.canResend && request.shouldWaitOut(outcome)) {
        if (await request.retry(outcome)) continue;
      } else {
        await request.end(outcome);
      }
      return deliver();
    }
  }

  /** Call this when the node has finished. Resolves once the usage of the requests that it ends is recorded. */
  async close(): Promise<void> {
    this.abort();
    await Promise.all(this.recordings);
  }

  private readonly abort = (): void => {
    this.meter.cancelled?.removeEventListener('abort', this.abort);
    // Pass an abort reason. Without one, Node creates an `AbortError`, whose stack trace costs time on every agent
    // step.
    this.closing.abort('closed');
    this.onAbort?.();
  };
}

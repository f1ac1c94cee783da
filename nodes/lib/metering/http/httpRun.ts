import {
  fieldsIn,
  firstIn,
  getOrInsert,
  isLlmRequest,
  isProviderCredential,
  isProviderHost,
  type PaidApi,
  recognizeApi,
} from '../../../../src/internal';
import { fatalErrorOf } from '../../executions/failExecution';
import { markUnknownHost } from '../../executions/meteredRuns';
import { isPaid } from '../../executions/unmetered/paidNodes';
import {
  canSendAgain,
  type HelperCall,
  urlOf,
} from '../../n8nInternals/runningExecution/requestHelpers';
import type { ExecutionMeter } from '../executionMeter';
import type { Outcome } from '../llmRequest';
import type { NodeMeter } from '../nodeMeter';
import { type RequestAttempt, NodeRequests } from '../nodeRequests';
import type { MeteredContext } from '../tasksOfCall';
import { attempt, type HttpAttempt, isWithinAttempt, outcomeOf } from './attempt';
import { endpointOf } from './endpoint';
import { type ApiRequest, bodyOf, readApiRequest } from './request';

/**
 * The limit on buffered media responses, in total for one run of a node. n8n normally streams media to files, but
 * metering has to buffer a response to read its usage. Beyond this limit, responses are not read and are recorded
 * without a price.
 */
const MAX_MEDIA_BYTES = 128 * 2 ** 20;
/** The response to a background request has no usage yet while it has one of these statuses. */
const UNFINISHED: readonly unknown[] = ['queued', 'in_progress'];

const TOOL = /Tool$|\.tool/;

/** The metering objects shared by all requests that are charged to one task, or to one set of tasks. */
interface Payer {
  readonly meter: NodeMeter;
  readonly requests: NodeRequests;
}

/** Meters the HTTP requests of one run of a node. */
export class HttpRun {
  /** Whether the node has called one of n8n's HTTP request helpers. */
  hasRequested = false;
  /** Whether the node has sent a request that the provider may bill, but whose API or host is not recognized. */
  hasUnknownRequest = false;
  /** The error from the first request that metering rejected, for example because the wait would exceed Max Wait. */
  refusal: Error | undefined;

  /**
   * The metering objects for each input item, by item index, so that each task of a batch pays for its own requests.
   * With a single task, the only entry has the key `undefined`.
   */
  private readonly payers = new Map<number | undefined, Promise<Payer>>();
  private readonly opened: Payer[] = [];
  private readonly pending = new Set<Promise<unknown>>();
  /**
   * The asynchronous OpenAI request (Responses API background mode) that the node is polling. Call `end` with the body
   * of the final poll to record the request's usage.
   */
  private background: { readonly id: string; end(body: unknown): void } | undefined;
  private mediaBytes = 0;
  private isClosed = false;

  /**
   * @param isVendor true for an AI provider's own node, such as OpenAI, and false for HTTP Request. A provider's node
   *   always finishes polling an asynchronous request before it sends the next request.
   */
  constructor(
    private readonly meter: ExecutionMeter,
    private readonly context: MeteredContext,
    private readonly isVendor: boolean,
  ) {}

  /**
   * The error, if a request was rejected because of a budget or a stopped task. It must fail the execution even if the
   * node is set to continue on error.
   */
  get fatalError(): Error | undefined {
    if (!this.refusal) return undefined;
    return fatalErrorOf(this.context) ?? firstIn(this.opened, ({ meter }) => meter.task?.stopError);
  }

  /**
   * Intercepts a call to one of n8n's HTTP request helpers. Meters requests to paid APIs, and passes others through.
   */
  readonly intercept = (call: HelperCall): Promise<unknown> => {
    this.hasRequested = true;
    const url = urlOf(call.options);
    if (!url || isWithinAttempt()) return call.send();
    const method = typeof call.options.method === 'string' ? call.options.method : 'GET';
    if (!isProviderCredential(call.credentialType ?? '') && !isProviderHost(url.hostname)) {
      const readBody = () => bodyOf(call.options);
      if (method.toUpperCase() !== 'POST' || !isLlmRequest(url, readBody)) return call.send();
      // A provider's node runs its model at whichever host its credential names, even if it adds the key by itself.
      if (!this.isVendor) {
        this.hasUnknownRequest = true;
        markUnknownHost(this.context);
        return call.send();
      }
    }
    const api = this.recognize(method, url);
    if (api === 'unknown') this.hasUnknownRequest = true;
    if (typeof api === 'string') return this.background ? this.poll(call) : call.send();
    // A new request means that the node has stopped polling its previous background request. End the previous request
    // first, or the capacity reserved for it could block the new request.
    this.background?.end(undefined);
    const sending = this.send(call, api, url);
    const forget = () => this.pending.delete(sending);
    this.pending.add(sending);
    sending.then(forget, forget);
    return sending;
  };

  /**
   * Cancels the requests that are still waiting, and resolves once the usage of in-flight requests has been recorded.
   */
  async close(): Promise<void> {
    await Promise.allSettled([this.withdraw(), ...this.pending]);
  }

  /**
   * Identifies the provider API that a request calls.
   *
   * An unrecognised API cannot be priced. The task's `usage` then shows that a cost is missing:
   * - If the node's parameters name the provider, `usage` lists the node as unmetered.
   * - If the provider comes from an expression, `usage` counts the request without a price.
   */
  private recognize(method: string, url: URL): ReturnType<typeof recognizeApi> {
    const api = recognizeApi(method, url);
    const { hostname, origin } = url;
    if (api !== 'unknown' || this.isVendor) return api;
    if (!isProviderHost(hostname) || isPaid(this.context.getNode())) return api;
    return { kind: 'other', baseUrl: origin, model: hostname, operation: hostname };
  }

  private async withdraw(): Promise<void> {
    this.isClosed = true;
    await Promise.all(this.opened.map(({ requests }) => requests.close()));
  }

  private async send(call: HelperCall, api: PaidApi, url: URL): Promise<unknown> {
    const { options, credentialType } = call;
    let last: HttpAttempt | undefined;
    let isDelivered = false;
    try {
      const { meter, requests } = await this.findPayer(call.itemIndex);
      const credential = await call.readCredential();
      const ofProvider = isProviderCredential(credentialType ?? '') ? credential : undefined;
      const target = { api, url, options, credentialType, credential: ofProvider ?? {} };
      const sender = { node: meter.node, credential };
      const sent = readApiRequest(target, meter.source.settings, sender);
      const isMedia = sent.request.mayBeUnpriced === true;
      const mayBuffer = () => !isMedia || this.mediaBytes < MAX_MEDIA_BYTES;
      const send = async (signal: AbortSignal): Promise<RequestAttempt<unknown>> => {
        last?.discard?.();
        const made = (last = await attempt(sent, () => call.send(), signal, mayBuffer));
        if (isMedia) this.mediaBytes += made.bufferedBytes ?? 0;
        const deliver = () => {
          isDelivered = true;
          return made.deliver();
        };
        return { outcome: this.finalOutcome(sent, made), deliver };
      };
      const { request, reuse } = sent;
      const canResend = canSendAgain(options);
      return await requests.send({ endpoint: endpointOf(target), request, reuse, canResend, send });
    } catch (error) {
      if (isDelivered) throw error;
      last?.discard?.();
      if (!this.isClosed) this.refusal ??= error as Error;
      // After a fatal error, cancel this node's other pending requests too. There may be many, because the HTTP Request
      // node starts the requests for all of its items at once.
      if (this.fatalError) void this.withdraw();
      throw error;
    }
  }

  private findPayer(itemIndex: number | undefined): Promise<Payer> {
    // In a batch, use the item index to find the task to charge. That does not work in an AI agent's tool, whose only
    // input item is the tool call itself.
    const isTraced = this.meter.plan.tasks.length > 1 && !TOOL.test(this.context.getNode().type);
    const index = isTraced ? itemIndex : undefined;
    return getOrInsert(this.payers, index, async () => {
      const meter = await this.meter.open(this.context, index);
      const requests = new NodeRequests(meter);
      this.opened.push({ meter, requests });
      if (this.isClosed) await requests.close();
      return { meter, requests };
    });
  }

  /**
   * Returns the request's outcome. For an asynchronous request (OpenAI's background mode), the outcome is a promise,
   * because the usage arrives only with the last poll.
   */
  private finalOutcome(
    sent: ApiRequest,
    { outcome, body }: HttpAttempt,
  ): RequestAttempt<unknown>['outcome'] {
    const { id, status } = fieldsIn(body);
    const isUnfinished = sent.body.background === true && UNFINISHED.includes(status);
    if (!isUnfinished) return outcome;
    // HTTP Request ends before a later node polls for the result, so the request is recorded as unpriced.
    if (!this.isVendor || typeof id !== 'string')
      return outcomeOf(sent, undefined, outcome.response);
    return new Promise<Outcome>((resolve) => {
      const end = (polled: unknown) => {
        this.background = undefined;
        resolve(outcomeOf(sent, polled, outcome.response));
      };
      this.background = { id, end };
    });
  }

  private async poll(call: HelperCall): Promise<unknown> {
    const result = await call.send();
    const { id, status } = fieldsIn(result);
    if (id === this.background?.id && !UNFINISHED.includes(status)) this.background?.end(result);
    return result;
  }
}

import { isProviderCredential, isProviderHost, type PaidApi, recognizeApi } from '../../../src';
import { fatalErrorOf } from '../../executions/failExecution';
import { type Fields, fieldsOf } from '../../internals/langchain';
import { canSendAgain, type HelperCall, urlOf } from '../../internals/requestHelpers';
import type { ExecutionMeter } from '../executionMeter';
import type { MeteredContext, NodeMeter } from '../nodeMeter';
import { type Attempt, type Outcome, PlainRequests } from '../plainRequests';
import { attempt, type HttpAttempt, isWithinAttempt, outcomeOf } from './attempt';
import { endpointOf } from './endpoint';
import { type ApiRequest, readApiRequest } from './request';

/** For the images of one run, which n8n would otherwise stream to files. Later ones count as unpriced. */
const MAX_MEDIA_BYTES = 128 * 2 ** 20;
/** Statuses of a response in background mode that has no usage yet. */
const UNFINISHED: readonly unknown[] = ['queued', 'in_progress'];

const TOOL = /Tool$|\.tool/;

interface Payer {
  readonly meter: NodeMeter;
  readonly requests: PlainRequests;
}

/** Meters the HTTP requests of one run of a node. */
export class HttpRun {
  /** Whether the node has called a request helper. */
  hasRequested = false;
  /** Whether it has sent a provider a request that may be billed, but is not recognised. */
  hasUnknownRequest = false;
  /** The first error for which a request was not sent, such as a wait beyond Max Wait. */
  refusal: Error | undefined;

  /** By item in a batch of tasks. */
  private readonly payers = new Map<number | undefined, Promise<Payer>>();
  private readonly opened: PlainRequests[] = [];
  private readonly pending = new Set<Promise<unknown>>();
  private readonly credentials = new Map<string, Promise<Fields>>();
  private background: { readonly id: string; end(body: unknown): void } | undefined;
  private mediaBytes = 0;
  private isClosed = false;

  /** @param polls whether the node waits for a response in background mode before it sends its next request */
  constructor(
    private readonly meter: ExecutionMeter,
    private readonly context: MeteredContext,
    private readonly polls: boolean,
  ) {}

  /** The error of a budget or a stop, which must end the execution. */
  get fatalError(): Error | undefined {
    if (!this.refusal) return undefined;
    return fatalErrorOf(this.context) ?? this.opened.find((one) => one.stopError)?.stopError;
  }

  readonly intercept = (call: HelperCall): Promise<unknown> => {
    this.hasRequested = true;
    const { options, credentialType = '' } = call;
    const url = urlOf(options);
    const isForProvider =
      url && (isProviderCredential(credentialType) || isProviderHost(url.hostname));
    if (!isForProvider || isWithinAttempt()) return call.send();
    const api = recognizeApi(typeof options.method === 'string' ? options.method : 'GET', url);
    if (api === 'unknown') this.hasUnknownRequest = true;
    if (typeof api === 'string') return this.background ? this.poll(call) : call.send();
    // The node has given up polling, and the reservation could hold up this request.
    this.background?.end(undefined);
    const sending = this.send(call, api, url);
    const forget = () => this.pending.delete(sending);
    this.pending.add(sending);
    sending.then(forget, forget);
    return sending;
  };

  /** Withdraws the requests that still wait, and resolves when those in flight are booked. */
  async close(): Promise<void> {
    await Promise.allSettled([this.withdraw(), ...this.pending]);
  }

  private async withdraw(): Promise<void> {
    this.isClosed = true;
    await Promise.all(this.opened.map((requests) => requests.close()));
  }

  private async send(call: HelperCall, api: PaidApi, url: URL): Promise<unknown> {
    const { options, credentialType } = call;
    let last: HttpAttempt | undefined;
    let isDelivered = false;
    try {
      const { meter, requests } = await this.payerOf(call.itemIndex);
      const credential = call.credential ?? (await this.readCredential(call));
      const target = { api, url, options, credentialType, credential };
      const sent = readApiRequest(target, meter.source.settings);
      const isMedia = sent.request.mayBeUnpriced === true;
      const mayBuffer = () => !isMedia || this.mediaBytes < MAX_MEDIA_BYTES;
      const send = async (signal: AbortSignal): Promise<Attempt<unknown>> => {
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
      // HTTP Request starts the requests of all its items at once.
      if (this.fatalError) void this.withdraw();
      throw error;
    }
  }

  private payerOf(itemIndex: number | undefined): Promise<Payer> {
    // The only item of a tool is its call, whose index says nothing about the items of the agent.
    const isTraced = this.meter.plan.tasks.length > 1 && !TOOL.test(this.context.getNode().type);
    const index = isTraced ? itemIndex : undefined;
    const payer =
      this.payers.get(index) ??
      this.meter.open(this.context, index).then(async (meter) => {
        const requests = new PlainRequests(meter);
        this.opened.push(requests);
        if (this.isClosed) await requests.close();
        return { meter, requests };
      });
    this.payers.set(index, payer);
    return payer;
  }

  /** If that fails, the helper reports it. */
  private async readCredential({ credentialType: type, itemIndex }: HelperCall): Promise<Fields> {
    if (type === undefined || !isProviderCredential(type)) return {};
    const reading =
      this.credentials.get(type) ??
      this.context.getCredentials<Fields>(type, itemIndex).catch(() => ({}));
    this.credentials.set(type, reading);
    return await reading;
  }

  /** The usage of a response in background mode arrives with the last poll. */
  private finalOutcome(
    sent: ApiRequest,
    { outcome, body }: HttpAttempt,
  ): Attempt<unknown>['outcome'] {
    const { id, status } = fieldsOf(body);
    const isUnfinished = sent.body.background === true && UNFINISHED.includes(status);
    if (!this.polls || !isUnfinished || typeof id !== 'string') return outcome;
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
    const { id, status } = fieldsOf(result);
    if (id === this.background?.id && !UNFINISHED.includes(status)) this.background?.end(result);
    return result;
  }
}

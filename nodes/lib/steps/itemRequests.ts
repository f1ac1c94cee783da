import { AsyncLocalStorage } from 'node:async_hooks';

import type { IExecuteFunctions } from 'n8n-workflow';

import {
  type Fields,
  fieldsIn,
  firstIn,
  getOrInsert,
  isFinishedWrite,
  isKept,
  isLlmRequest,
  isWrite,
  sha256,
  type Step,
} from '../../../src/internal';
import { fatalErrorOf } from '../executions/failExecution';
import { kindOf } from '../executions/workflowGraph';
import { wrapMethod } from '../n8nInternals/access/wrapMethod';
import { errorInResponse } from '../n8nInternals/runningExecution/failedRequests';
import {
  type HelperCall,
  interceptPagination,
  interceptRequests,
  urlOf,
  wantsFullResponse,
} from '../n8nInternals/runningExecution/requestHelpers';
import { nodeOf } from '../n8nInternals/runningExecution/workflowNodes';
import { noteUncertainty } from './outcome';
import { restoreResponse, type StoredResponse, storeResponse } from './responses';
import { encodeResult } from './results';
import type { Scope } from './scope';

/*
 * Keeps the finished items of a node that sends its requests through n8n's helpers. When the node runs again, the
 * requests of such an item get their recorded responses. An item is known by its input. Each of its requests must also
 * have the recorded method, host and path, but not the same body, query or headers, which can contain the time or a
 * renewed token. If a request has no record, a read is sent again, and a finished write ends the task.
 */

/** The responses of an item, by the `nameOf` their requests. */
type Responses = Record<string, StoredResponse>;

interface OpenItem {
  readonly source: string;
  readonly at: number;
  /** The item's step from an earlier attempt or try, as long as all its requests have been found there. */
  earlier: Step | undefined;
  readonly recorded: Readonly<Responses>;
  readonly responses: Responses;
  readonly counts: Map<string, number>;
  /** The number of requests without a recorded response. */
  pending: number;
}

/** Set within a request, because n8n's helpers for credentials call the other helpers. */
const inRequest = new AsyncLocalStorage<Step>();

/** The end of a path at which a node fetches a token, which may have expired by the next attempt. */
const LOGIN_PATH = /\/(?:token|login|auth\w*)$/;

/** The end of a path at which the Matrix node sends a message under a new random transaction ID. */
const TRANSACTION_ID = /(?<=\/send\/m\.room\.message)\/[^/]*$/;

/** Names a request by its method, host and path, and by how many such requests its item has made. */
function nameOf(options: Fields, counts: Map<string, number>): string {
  const url = urlOf(options);
  const path = url?.pathname.replace(TRANSACTION_ID, '');
  const target = sha256(`${String(options.method)} ${url?.origin}${path}`).slice(0, 12);
  counts.set(target, (counts.get(target) ?? 0) + 1);
  return `${counts.get(target)} ${target}`;
}

/**
 * Release 1.4.0 stored the only response of HTTP Request without the request's method, host and path.
 *
 * @compat 1.4.0 data
 */
const responseIn = (recorded: Readonly<Responses>, name: string): StoredResponse | undefined =>
  recorded[name] ?? recorded['1 '];

export class ItemRequests {
  private readonly open = new Map<number, OpenItem>();
  /** The highest index for which the node has read a parameter, and the highest for which it has sent a request. */
  private reached = 0;
  private requested = -1;
  /** HTTP Request sends one request per item, and all of them at once. */
  private readonly isOnePerItem: boolean;
  /** The finished writes of earlier attempts and tries, by each of their items. */
  private readonly writes = new Map<string, Step>();

  /** @param digests one for each input item */
  constructor(
    private readonly scope: Scope,
    private readonly context: IExecuteFunctions,
    private readonly step: Step,
    private readonly digests: readonly string[],
  ) {
    this.isOnePerItem = kindOf(nodeOf(context)) === 'httpRequest';
    for (const item of scope.attempt.journal.steps.childrenOf(step.id).filter(isFinishedWrite))
      for (const digest of item.source.split(' ')) this.writes.set(digest, item);
  }

  async run(run: () => Promise<unknown>): Promise<unknown> {
    if (this.isOnePerItem) await this.checkFinishedWrites();
    wrapMethod(this.context, 'getNodeParameter', ([, index], original) => {
      if (typeof index === 'number') this.reached = Math.max(this.reached, index);
      return original();
    });
    // Metering must not see a request that gets a recorded response, or it would book that request again.
    interceptRequests(this.context, (call) => this.request(call), { isOutermost: true });
    if (isWrite(this.step.effect)) interceptPagination(this.context, (call) => this.request(call));
    try {
      return await run();
    } finally {
      await this.finishBefore(this.reached);
    }
  }

  /**
   * Compares the requests of the finished writes before HTTP Request starts all its items. If the items had changed
   * places, a finished write could otherwise be sent in the place of a failed one before the change is noticed.
   */
  private async checkFinishedWrites(): Promise<void> {
    const { context } = this;
    const methodField = 'requestMethod' in nodeOf(context).parameters ? 'requestMethod' : 'method';
    for (const [index, digest] of this.digests.entries()) {
      const earlier = this.writes.get(digest);
      if (!earlier) continue;
      const [method, url] = [methodField, 'url'].map((field) =>
        context.getNodeParameter(field, index),
      );
      const name = nameOf({ method, url }, new Map());
      if (!responseIn(this.responsesOf(earlier), name)) await this.forget(earlier);
    }
  }

  /** Drops an item's record that does not fit its request. @throws NodeOperationError if that would repeat a write */
  private async forget(earlier: Step): Promise<void> {
    const { attempt } = this.scope;
    if (isFinishedWrite(earlier) && attempt.protectsWrites)
      throw await attempt.refuse(this.context, earlier, 'other_request');
    attempt.journal.steps.drop(earlier);
  }

  private async request(
    call: Pick<HelperCall, 'options' | 'itemIndex' | 'send'>,
  ): Promise<unknown> {
    const { options, itemIndex } = call;
    const url = urlOf(options);
    const isLogin = !this.isOnePerItem && LOGIN_PATH.test(url?.pathname ?? '');
    if (itemIndex === undefined || isLogin || inRequest.getStore() === this.step)
      return await call.send();
    // A node that continues on errors goes on to its next item after a refusal.
    const fatal = fatalErrorOf(this.context);
    if (fatal) throw fatal;
    const item = getOrInsert(this.open, itemIndex, () => this.openItem(itemIndex));
    const name = nameOf(options, item.counts);
    const recorded = responseIn(item.recorded, name);
    if (recorded) {
      item.responses[name] = recorded;
      return restoreResponse(recorded);
    }
    if (item.earlier) await this.forget(item.earlier);
    item.earlier = undefined;

    item.pending += 1;
    if (!this.isOnePerItem) await this.finishBefore(itemIndex);
    const { attempt } = this.scope;
    if (attempt.journal.isSuperseded) throw await attempt.giveWay(this.context);
    const sent = await inRequest
      .run(this.step, () => call.send())
      .catch((error: unknown) => {
        noteUncertainty(this.scope.record, this.step, nodeOf(this.context), [error]);
        throw error;
      });
    // The response cache covers LLM requests, and knows when a response must not be used again.
    if (errorInResponse(sent, options) || (url && isLlmRequest(url, () => fieldsIn(options.body))))
      return sent;
    const { response, stored } = await storeResponse(sent, wantsFullResponse(options));
    if (stored) {
      item.responses[name] = stored;
      item.pending -= 1;
    } else if (isWrite(this.step.effect)) {
      this.step.hasUnrecordedItems = true;
    }
    if (this.isOnePerItem) await this.finish(itemIndex);
    return response;
  }

  /** A node that sends several items in one request has read the parameters of all of them, so they count as one. */
  private openItem(index: number): OpenItem {
    const { steps } = this.scope.attempt.journal;
    const from = this.isOnePerItem ? index : Math.min(index, this.requested + 1);
    this.requested = Math.max(this.requested, index);
    const digests = this.digests.slice(from, index + 1);
    const source = digests.join(' ');
    const found = steps.find({ ...this.placeOfItems, source });
    const recorded = found ? this.responsesOf(found) : {};
    if (found) steps.reach(found);
    // After an edit, a node may group its items in another way than when it wrote them.
    const earlier = found ?? firstIn(digests, (digest) => this.writes.get(digest));
    const progress = { responses: {}, counts: new Map<string, number>(), pending: 0 };
    return { source, at: Date.now(), earlier, recorded, ...progress };
  }

  private responsesOf(item: Step): Responses {
    return fieldsIn(isKept(item) && this.scope.attempt.resultOf(item)?.output) as Responses;
  }

  private get placeOfItems() {
    const { id: parent, node, pass } = this.step;
    return { parent, node, pass, kind: 'item' } as const;
  }

  /** An item has finished once all its requests have succeeded, and the node has moved on. */
  private async finishBefore(limit: number): Promise<void> {
    const indexes = [...this.open.keys()].filter((index) => index < limit);
    await Promise.all(indexes.map((index) => this.finish(index)));
  }

  private async finish(index: number): Promise<void> {
    const item = this.open.get(index);
    this.open.delete(index);
    if (!item || item.earlier || item.pending > 0) return;
    const { attempt, execution, name: workflow } = this.scope;
    const { journal } = attempt;
    const { nodeId, type, effect } = this.step;
    const { source, at, responses: output } = item;
    const id = journal.steps.tick();
    const step: Step = {
      ...this.placeOfItems,
      id,
      end: id,
      source,
      nodeId,
      type,
      workflow,
      effect,
      state: 'done',
      at,
      ms: Date.now() - at,
      execution,
    };
    journal.put(step, () => ({
      result: encodeResult({ output }, attempt.settings.swarm.delivery),
    }));
    journal.complete(step);
    if (!isWrite(effect)) return attempt.saveSoon();
    if (attempt.protectsWrites) await journal.save('claim');
  }
}

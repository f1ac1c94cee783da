import { AsyncLocalStorage } from 'node:async_hooks';

import type { IExecuteFunctions } from 'n8n-workflow';

import {
  fieldsIn,
  getOrInsert,
  isKept,
  isLlmRequest,
  isWrite,
  sha256,
  type Step,
} from '../../../src/internal';
import { kindOf } from '../executions/workflowGraph';
import { wrapMethod } from '../n8nInternals/access/wrapMethod';
import { errorInResponse } from '../n8nInternals/runningExecution/failedRequests';
import {
  type HelperCall,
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
 * requests of such an item get their recorded responses. An item is known by its input, not by its requests, whose body
 * can contain the time.
 */

interface OpenItem {
  readonly source: string;
  readonly at: number;
  /** The item's step from an earlier attempt or try, with its responses. */
  readonly earlier: Readonly<Record<string, StoredResponse>> | undefined;
  readonly responses: Record<string, StoredResponse>;
  readonly counts: Map<string, number>;
  /** The number of requests without a recorded response. */
  pending: number;
}

/** Set within a request, because n8n's helpers for credentials call the other helpers. */
const inRequest = new AsyncLocalStorage<Step>();

/** The end of a path at which a node fetches a token, which may have expired by the next attempt. */
const LOGIN_PATH = /\/(?:token|login|auth\w*)$/;

export class ItemRequests {
  private readonly open = new Map<number, OpenItem>();
  /** The highest index for which the node has read a parameter, and the highest for which it has sent a request. */
  private reached = 0;
  private requested = -1;
  /** HTTP Request sends one request per item, and all of them at once. */
  private readonly isOnePerItem: boolean;

  /** @param digests one for each input item */
  constructor(
    private readonly scope: Scope,
    private readonly context: IExecuteFunctions,
    private readonly step: Step,
    private readonly digests: readonly string[],
  ) {
    this.isOnePerItem = kindOf(nodeOf(context)) === 'httpRequest';
  }

  async run(run: () => Promise<unknown>): Promise<unknown> {
    wrapMethod(this.context, 'getNodeParameter', ([, index], original) => {
      if (typeof index === 'number') this.reached = Math.max(this.reached, index);
      return original();
    });
    interceptRequests(this.context, (call) => this.request(call));
    try {
      return await run();
    } finally {
      await this.finishBefore(this.reached);
    }
  }

  private async request(call: HelperCall): Promise<unknown> {
    const { options, itemIndex } = call;
    const url = urlOf(options);
    const isLogin = !this.isOnePerItem && LOGIN_PATH.test(url?.pathname ?? '');
    if (itemIndex === undefined || isLogin || inRequest.getStore() === this.step)
      return await call.send();
    const item = getOrInsert(this.open, itemIndex, () => this.openItem(itemIndex));
    const target = this.isOnePerItem
      ? ''
      : sha256(`${String(options.method)} ${url?.origin}${url?.pathname}`).slice(0, 12);
    item.counts.set(target, (item.counts.get(target) ?? 0) + 1);
    const name = `${item.counts.get(target)} ${target}`;
    const recorded = item.earlier?.[name];
    if (recorded) return restoreResponse(recorded);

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
    // Metering would book a recorded response as a new request. The response cache covers such requests instead.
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
    const { attempt } = this.scope;
    const { steps } = attempt.journal;
    const from = this.isOnePerItem ? index : Math.min(index, this.requested + 1);
    this.requested = Math.max(this.requested, index);
    const source = this.digests.slice(from, index + 1).join(' ');
    const found = steps.find({ ...this.placeOfItems, source });
    const earlier =
      found && isKept(found) ? (attempt.resultOf(found)?.output as OpenItem['earlier']) : undefined;
    if (found && earlier) steps.reach(found);
    else if (found) steps.drop(found);
    return { source, at: Date.now(), earlier, responses: {}, counts: new Map(), pending: 0 };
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

import type { IRun } from 'n8n-workflow';

import { type CallNames, messageOf } from '../../src';
import { beforeExecutionEnd } from '../executions/executionEnd';
import { executionKey } from '../internals/execution';
import { refusalsIn } from '../executions/refusedResults';
import type { StoredResponse } from '../internals/interceptModel';
import { factsOf } from '../internals/modelResponses';

/** Errors of LLM requests, by execution. */
const failedCalls = new WeakMap<object, Set<string>>();

interface TrackedResponse {
  readonly names: CallNames;
  readonly isFinal: boolean;
  readonly at: number;
}

/**
 * Tracks the responses with which a node ends its work: those that call no tool, and the last one. If the node then fails,
 * one of them may be the cause, such as a text that is not JSON, so they are forgotten and the next attempt requests them
 * again. When Task: Complete rejects a result, that applies to all nodes, and to the tool call that passed the result.
 */
export class FinalResponses {
  private readonly responses: TrackedResponse[] = [];

  /** @param root name of the node for which the model is asked; in between may be a sub-node, such as an output parser */
  constructor(
    private readonly context: object,
    private readonly root: string,
    private readonly forget: (names: readonly CallNames[]) => Promise<unknown>,
  ) {}

  add(
    names: CallNames,
    response: StoredResponse,
    isFinal = factsOf(response).finalText !== undefined,
  ): void {
    if (this.responses.length === 0) beforeExecutionEnd(this.context, (run) => this.ended(run));
    this.responses.push({ names, isFinal, at: Date.now() });
  }

  /** A node that fails with the error of an LLM request did not fail because of a response. */
  callFailed(error: unknown): void {
    const execution = executionKey(this.context);
    if (!execution) return;
    const known = failedCalls.get(execution) ?? new Set();
    failedCalls.set(execution, known.add(messageOf(error)));
  }

  private async ended({ data }: IRun): Promise<void> {
    const { error, lastNodeExecuted, runData } = data.resultData;
    const refusals = refusalsIn(this.context);
    const isRefused = refusals.length > 0;
    // The error may name a sub-node, such as the output parser.
    const isOwn = error && lastNodeExecuted === this.root && !this.isOfCall(error);
    if (!isOwn && !isRefused) return;
    // In a loop the earlier runs of the node were good.
    const startedAt = isRefused ? 0 : (runData[this.root]?.at(-1)?.startTime ?? 0);
    const last = [Infinity, ...refusals].map((at) =>
      this.responses.findLast((one) => one.at <= at),
    );
    const bad = this.responses.filter(
      (one) => one.at >= startedAt && (one.isFinal || last.includes(one)),
    );
    if (bad.length > 0) await this.forget(bad.map(({ names }) => names));
  }

  private isOfCall(error: object): boolean {
    const execution = executionKey(this.context) ?? {};
    const { message, description, messages } = error as Record<string, unknown>;
    const texts = [message, description, messages].flat().map(String);
    return [...(failedCalls.get(execution) ?? [])].some((one) =>
      texts.some((text) => one !== '' && text.includes(one)),
    );
  }
}

import type { IRun } from 'n8n-workflow';

import { type CallNames, getOrInsert, messageOf, type ResponseFacts } from '../../../src/internal';
import { beforeExecutionEnd } from '../executions/executionEnd';
import { fatalErrorOf } from '../executions/failExecution';
import { executionKey } from '../n8nInternals/runningExecution/execution';
import { refusalsIn } from '../executions/refusedResults';
import { flowContextOf } from '../n8nInternals/otherExecutions/executionRecord';

/** Maps each execution to the error messages of its failed LLM requests. */
const failedCalls = new WeakMap<object, Set<string>>();

interface TrackedResponse {
  readonly names: CallNames;
  readonly isFinal: boolean;
  readonly at: number;
}

/**
 * Evicts cached LLM responses that may have caused a failure, so that the task's next attempt requests them again. A
 * response counts as "final" if it is a node's last response or contains no tool call.
 *
 * - If a node fails, for example on a response that is not valid JSON, that node's final responses are evicted.
 * - If the Complete operation rejects the task's result, the final responses of all nodes are evicted. So is the tool
 *   call that submitted the result.
 */
export class FinalResponses {
  private readonly responses: TrackedResponse[] = [];

  /**
   * @param root the name of the agent or chain node that uses the model, directly or through a sub-node such as an
   *   output parser
   */
  constructor(
    private readonly context: object,
    private readonly root: string,
    private readonly forget: (names: readonly CallNames[]) => Promise<unknown>,
  ) {}

  add(names: CallNames, { callsTools, finalText }: ResponseFacts): void {
    const isFinal = !callsTools || finalText !== undefined;
    if (this.responses.length === 0) beforeExecutionEnd(this.context, (run) => this.ended(run));
    this.responses.push({ names, isFinal, at: Date.now() });
  }

  /**
   * Records a failed LLM request. If the node later fails with this error, its cached responses are not to blame and
   * are kept.
   */
  callFailed(error: unknown): void {
    const execution = executionKey(this.context);
    if (!execution) return;
    getOrInsert(failedCalls, execution, () => new Set()).add(messageOf(error));
  }

  private async ended({ data }: IRun): Promise<void> {
    const { error, lastNodeExecuted, runData } = data.resultData;
    const refusals = refusalsIn(flowContextOf(this.context)).map(({ at }) => at);
    const isRefused = refusals.length > 0;
    // Identify the failed node by `lastNodeExecuted`, because the error may name one of its sub-nodes instead, such as
    // the output parser.
    const isBlameless = fatalErrorOf(this.context) !== undefined || (error && this.isOfCall(error));
    const isOwn = error && lastNodeExecuted === this.root && !isBlameless;
    if (!isOwn && !isRefused) return;
    // If the node failed inside a loop, evict only its last iteration's LLM responses from the cache, because the
    // earlier iterations succeeded.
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

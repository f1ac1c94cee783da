import { type ISupplyDataFunctions, NodeOperationError } from 'n8n-workflow';

import {
  type CallNames,
  forgetAnswers,
  type LiveToken,
  readAnswer,
  storeAnswer,
  watchForStop,
  type WithRedis,
} from '../../src';
import {
  planCall,
  type StoredResponse,
  untilAborted,
  wasFollowed,
} from '../internals/interceptModel';
import {
  type BlockingCallback,
  fieldsOf,
  type LlmResult,
  type Message,
  type StartParams,
} from '../internals/langchain';
import { reportMissing } from '../internals/report';
import { parentContext } from '../internals/subNode';
import { endWithError, runningNode } from '../internals/workflowNodes';
import type { View } from './executionView';
import { FinalResponses } from './finalResponses';
import { nameCall } from './promptHashes';
import { observeCall } from './responseHeaders';

export interface TaskOptions {
  readonly token: LiveToken;
  readonly model: object;
  /** Whether the execution works on this task alone, so that it may be ended for its sake. */
  readonly isAlone: boolean;
  readonly reusesResponses: boolean;
}

interface Call {
  readonly names: CallNames | undefined;
  readonly isReused: boolean;
  /** Of a reused response: passes the gate after all, if the model sent the request anyway. */
  enterIfSent?(): Promise<void> | undefined;
  end(): void;
}

/** Longest answer that is kept, in characters. */
const MAX_RESPONSE = 1_000_000;

/**
 * The calls of a model that works on a task. One that an earlier attempt made gets its answer again, without a request.
 * When a person has stopped the task, the running call is aborted, the next is refused, and the execution ends.
 */
export class TaskCalls {
  private readonly calls = new Map<string, Call | undefined>();
  private readonly caller: string;
  private readonly finalResponses: FinalResponses;

  constructor(
    private readonly context: ISupplyDataFunctions,
    private readonly withRedis: WithRedis,
    private readonly task: TaskOptions,
    private readonly view: View,
  ) {
    this.caller = parentContext(context).getNode().name;
    const root = runningNode(context)?.name ?? this.caller;
    this.finalResponses = new FinalResponses(context, root, (names) =>
      forgetAnswers(withRedis, task.token, names),
    );
  }

  /** @param gate the callback that makes calls wait for the rate limit. Reused answers do not reach it */
  around(gate: BlockingCallback, modelOf: (params?: StartParams) => string): BlockingCallback {
    return {
      ...gate,
      handleChatModelStart: async (llm, messages, id, parent, params) => {
        // Before the first `await`, so that the headers of the answer are observed.
        observeCall(id);
        const enter = () => gate.handleChatModelStart(llm, messages, id, parent, params);
        await this.begin(id, modelOf(params), messages.flat(), params, enter);
      },
      handleLLMEnd: async (result, id) => {
        // Read before the first `await`: n8n's own callback removes the message afterwards.
        const response = responseIn(result);
        const entering = this.calls.get(id)?.enterIfSent?.();
        if (entering) await entering;
        await Promise.all([gate.handleLLMEnd(result, id), this.ended(id, response)]);
      },
      handleLLMError: async (error, id) => {
        this.finalResponses.callFailed(error);
        this.take(id);
        await gate.handleLLMError(error, id);
      },
    };
  }

  /** Ends what calls without an end have left, such as streams that nobody read. */
  close(): void {
    for (const id of this.calls.keys()) this.take(id);
  }

  private async begin(
    id: string,
    model: string,
    messages: readonly Message[],
    params: StartParams | undefined,
    enter: () => Promise<void>,
  ): Promise<void> {
    // The same callback may be in several lists of the model.
    if (this.calls.has(id)) return;
    this.calls.set(id, undefined);
    const { withRedis, task } = this;
    const { token, isAlone } = task;
    const names = task.reusesResponses ? nameCall(token, model, messages, params) : undefined;
    const { isStopped, answer } = await readAnswer(withRedis, token, names);
    if (isStopped && isAlone) {
      this.calls.delete(id);
      const refusal = this.stop();
      this.view.enter({ model }).refused(refusal);
      throw refusal;
    }
    const stopping = new AbortController();
    const { signal } = stopping;
    const stored = answer === undefined ? undefined : (JSON.parse(answer) as StoredResponse);
    const plan = { response: stored, signal };
    const forgetPlan = planCall(id, plan);
    if (stored) {
      // The request was paid for, so it must count toward the rate limit and the budgets.
      const enterIfSent = () => {
        if (wasFollowed(plan, task.model)) return undefined;
        reportMissing(this.context, 'model_methods');
        return enter();
      };
      this.calls.set(id, { names, isReused: true, enterIfSent, end: forgetPlan });
      this.view.enter({ model }).ended({ reused: true });
      return;
    }
    const stopWatching = isAlone
      ? watchForStop(withRedis, token, () => stopping.abort(this.stop()))
      : () => undefined;
    const end = () => {
      stopWatching();
      forgetPlan();
    };
    this.calls.set(id, { names, isReused: false, end });
    try {
      await untilAborted(signal, enter());
    } catch (error) {
      this.finalResponses.callFailed(error);
      this.take(id);
      throw error;
    }
  }

  private async ended(id: string, response: StoredResponse | undefined): Promise<void> {
    const { names, isReused } = this.take(id) ?? {};
    if (!names || !response) return;
    this.finalResponses.add(names, response);
    const text = isReused ? '' : JSON.stringify(response);
    if (text === '' || text.length > MAX_RESPONSE) return;
    await storeAnswer(this.withRedis, this.task.token, names, text);
  }

  private take(id: string): Call | undefined {
    const call = this.calls.get(id);
    this.calls.delete(id);
    call?.end();
    return call;
  }

  /**
   * Ends the execution with the error that this returns. n8n treats an error whose message has the word for a withdrawn
   * task as the end by a person: in queue mode its main process then never learns of it (seen in 2.40). So neither that
   * word nor the key of the task may be in the message.
   */
  private stop(): NodeOperationError {
    endWithError(this.context, this.caller);
    return new NodeOperationError(
      this.context.getNode(),
      'This task was stopped, so the model is no longer called',
      {
        description: `Task: Cancel stopped "${this.task.token.key}" with Stop Execution, or a new message of its conversation came.`,
      },
    );
  }
}

/** The answer of a call as data, if it can be given again. */
function responseIn({ generations = [] }: LlmResult): StoredResponse | undefined {
  const [generation, ...others] = generations.flat();
  const { toDict } = fieldsOf(generation?.message);
  if (!generation || others.length > 0 || typeof toDict !== 'function') return undefined;
  const { data } = fieldsOf((toDict as () => unknown).call(generation.message));
  return { text: generation.text ?? '', message: fieldsOf(data) };
}

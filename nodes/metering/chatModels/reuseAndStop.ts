import { type ISupplyDataFunctions, NodeOperationError } from 'n8n-workflow';

import {
  beginTaskRequest,
  type CurrentAttempt,
  forgetAnswers,
  type LiveToken,
  type OpenTaskRequest,
  type WithRedis,
} from '../../../src';
import { deliveryOf, liveTokenOf } from '../../executions/deliveryFinder';
import { planCall, untilAborted, wasFollowed } from '../../internals/interceptModel';
import {
  type BlockingCallback,
  fieldsOf,
  type Message,
  type StartParams,
} from '../../internals/langchain';
import { factsOf, type ReadResponse, readResponse } from '../../internals/modelResponses';
import { reportMissing } from '../../internals/report';
import { parentContext } from '../../internals/subNode';
import { endWithError, runningNode } from '../../internals/workflowNodes';
import type { View } from '../executionView';
import { FinalResponses } from '../finalResponses';
import { nameCall } from './promptHashes';
import { observeCall } from '../responseHeaders';

export interface TaskOptions {
  readonly token: LiveToken;
  readonly model: object;
  /** Whether the execution works on this task alone, so that it may be ended for its sake. */
  readonly isAlone: boolean;
  /** Otherwise all of its tasks, if they are known. It is ended when they are all stopped. */
  readonly batch?: readonly LiveToken[] | undefined;
  readonly reusesResponses: boolean;
}

interface Call {
  readonly request: OpenTaskRequest;
  readonly params: StartParams | undefined;
  /** Of a reused response: passes the gate after all, if the model sent the request anyway. */
  enterIfSent?(): Promise<void> | undefined;
  forgetPlan(): void;
}

/**
 * Connects the LLM requests of a LangChain model to the stop and reuse of their task (`beginTaskRequest`). When the task
 * is stopped, the request in flight is aborted, the next one is rejected, and the execution ends.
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

  /** @param gate the callback that makes requests wait for the rate limit. Reused responses do not reach it */
  around(gate: BlockingCallback, modelOf: (params?: StartParams) => string): BlockingCallback {
    const fail = async (error: unknown, id: string): Promise<void> => {
      this.finalResponses.callFailed(error);
      this.take(id);
      await gate.handleLLMError(error, id);
    };
    return {
      ...gate,
      handleChatModelStart: async (llm, messages, id, parent, params) => {
        // Before the first `await`, so that the headers of the response are observed.
        observeCall(id);
        const enter = () => gate.handleChatModelStart(llm, messages, id, parent, params);
        try {
          await this.begin(id, modelOf(params), messages.flat(), params, enter);
        } catch (error) {
          // LangChain reports no end for a request that failed to start, but the gate may still be waiting for it.
          await fail(error, id);
          throw error;
        }
      },
      handleLLMEnd: async (result, id) => {
        // Read before the first `await`: n8n's own callback removes the message afterwards.
        const call = this.calls.get(id);
        const response = call?.request.names && readResponse(result, call.params);
        const entering = call?.enterIfSent?.();
        if (entering) await entering;
        await Promise.all([gate.handleLLMEnd(result, id), this.ended(id, response)]);
      },
      handleLLMError: fail,
    };
  }

  /** Cleans up after requests that never ended, such as streams that nobody read. */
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
    const { task } = this;
    const stopping = new AbortController();
    const { signal } = stopping;
    const request = await beginTaskRequest(this.withRedis, {
      token: task.token,
      request: task.reusesResponses
        ? nameCall(task.token, model, messages, params, { ...this.attempt(), llm: task.model })
        : undefined,
      factsOf,
      batch: task.batch,
      onStop: task.isAlone || task.batch ? () => stopping.abort(this.stop()) : undefined,
    });
    if (request.kind === 'stopped') {
      const refusal = this.stop();
      this.view.enter({ model }).refused(refusal);
      throw refusal;
    }
    const plan = { response: request.reused, signal };
    const call = { request, params, forgetPlan: planCall(id, plan) };
    if (request.reused) {
      // The request was paid for, so it must count toward the rate limit and the budgets.
      const enterIfSent = () => {
        if (wasFollowed(plan, task.model)) return undefined;
        reportMissing(this.context, 'model_methods');
        return enter();
      };
      this.calls.set(id, { ...call, enterIfSent });
      this.view.enter({ model }).ended({ reused: true });
      return;
    }
    this.calls.set(id, call);
    await untilAborted(signal, enter());
  }

  private async ended(id: string, read: ReadResponse | undefined): Promise<void> {
    const request = this.take(id)?.request;
    if (!request?.names || !read) return;
    this.finalResponses.add(request.names, read.response);
    await request.complete(read.response, read.facts);
  }

  private take(id: string): Call | undefined {
    const call = this.calls.get(id);
    this.calls.delete(id);
    call?.request.close();
    call?.forgetPlan();
    return call;
  }

  private attempt(): Omit<CurrentAttempt, 'token'> {
    return {
      startedAt: this.context.getExecutionContext?.()?.establishedAt,
      timeZone: this.context.getTimezone?.(),
      traceparent: this.traceparent(),
    };
  }

  /** That of the task's item, if the calling node got this item. */
  private traceparent(): string | undefined {
    try {
      const { json } = parentContext(this.context).getInputData()[0] ?? {};
      const { traceparent } = fieldsOf(json?.swarm);
      if (typeof traceparent !== 'string') return undefined;
      const { key, fence } = liveTokenOf(deliveryOf(json) ?? '') ?? {};
      const { token } = this.task;
      return key === token.key && fence === token.fence ? traceparent : undefined;
    } catch {
      // The node has no input, or its `swarm` is the user's own data.
      return undefined;
    }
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
        description: `A user stopped "${this.task.token.key}" or its swarm, or a new message of its conversation came.`,
      },
    );
  }
}

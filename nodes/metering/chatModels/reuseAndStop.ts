import {
  beginTaskRequest,
  forgetAnswers,
  type OpenTaskRequest,
  type WithRedis,
} from '../../../src/internal';
import { isLimiter } from '../../executions/unmetered/paidNodes';
import { planCall, untilAborted, wasFollowed } from '../../internals/interceptModel';
import type { BlockingCallback, Message, StartParams } from '../../internals/langchain';
import { factsOf, type ReadResponse, readResponse } from '../../internals/modelResponses';
import { reportMissing } from '../../internals/report';
import { parentContext } from '../../internals/subNode';
import { runningNode } from '../../internals/workflowNodes';
import { behaviourOf } from '../../shared/versions';
import type { View } from '../executionView';
import { FinalResponses } from '../finalResponses';
import type { MeteredContext, TaskOptions } from '../nodeMeter';
import { observeCall } from '../responseHeaders';
import { attemptOf, stopExecution } from '../taskScope';
import { parsedResponsesOf } from './outputParsers';
import { isStatelessCall, nameCall } from './promptHashes';

interface Call {
  readonly request: OpenTaskRequest;
  readonly params: StartParams | undefined;
  /**
   * Defined only on a cache hit. The model may ignore the cached response and call the provider anyway. If it did, this
   * function meters the request afterwards.
   */
  enterIfSent?(): Promise<void> | undefined;
  forgetPlan(): void;
}

/**
 * Adds task cancellation and response caching to a LangChain model's requests (see `beginTaskRequest`). When the task
 * is stopped, the request in flight is aborted, further requests are rejected, and the execution ends.
 */
export class TaskCalls {
  private readonly calls = new Map<string, Call | undefined>();
  private readonly finalResponses: FinalResponses;

  constructor(
    private readonly context: MeteredContext,
    private readonly withRedis: WithRedis,
    private readonly task: TaskOptions & { readonly model: object },
    private readonly view: View,
  ) {
    const root = runningNode(context) ?? parentContext(context).getNode();
    this.finalResponses = new FinalResponses(context, root.name, (names) =>
      forgetAnswers(withRedis, task.token, names),
    );
  }

  /**
   * Wraps `gate`, the LangChain callback that makes requests wait for the rate limit, so that requests served from the
   * response cache do not wait.
   */
  around(gate: BlockingCallback, modelOf: (params?: StartParams) => string): BlockingCallback {
    const fail = async (error: unknown, id: string): Promise<void> => {
      this.finalResponses.callFailed(error);
      this.take(id);
      await gate.handleLLMError(error, id);
    };
    return {
      ...gate,
      handleChatModelStart: async (llm, messages, id, parent, params) => {
        // This must run before the first `await`, or the response headers will not be observed.
        observeCall(id);
        const enter = () => gate.handleChatModelStart(llm, messages, id, parent, params);
        try {
          await this.begin(id, modelOf(params), messages.flat(), params, enter);
        } catch (error) {
          // LangChain does not call `handleLLMError` for a request that failed to start, so clean up here: `gate` may
          // still be tracking the request.
          await fail(error, id);
          throw error;
        }
      },
      handleLLMEnd: async (result, id) => {
        // Read the response before the first `await`. After that, n8n's own LangChain callback removes the model's
        // message from `result`.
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
    // Ignore duplicate calls: the same callback can be registered in several of the model's callback lists.
    if (this.calls.has(id)) return;
    this.calls.set(id, undefined);
    const { task, context } = this;
    const stop = () => stopExecution(context, task.token);
    const stopping = new AbortController();
    const { signal } = stopping;
    const request = await beginTaskRequest(this.withRedis, {
      token: task.token,
      request: this.mayReuse(model, params)
        ? nameCall(task.token, model, messages, params, {
            ...attemptOf(context, task.token),
            llm: task.model,
          })
        : undefined,
      factsOf,
      batch: task.batch,
      onStop: task.isAlone || task.batch ? () => stopping.abort(stop()) : undefined,
    });
    if (request.kind === 'stopped') {
      const refusal = stop();
      this.view.enter({ model }).refused(refusal);
      throw refusal;
    }
    const plan = { response: request.reused, signal };
    const call = { request, params, forgetPlan: planCall(id, plan) };
    if (request.reused) {
      // If the model bypassed the cache, the request was billed and must count towards the rate limit and the budgets.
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

  private mayReuse(model: string, params: StartParams | undefined): boolean {
    if (!this.task.reusesResponses) return false;
    if (isStatelessCall(model, params)) return true;
    const node = this.context.getNode();
    return isLimiter(node) && !behaviourOf(node).reusesOnlyStatelessResponses;
  }

  private async ended(id: string, read: ReadResponse | undefined): Promise<void> {
    const request = this.take(id)?.request;
    if (!request?.names || !read) return;
    this.finalResponses.add(request.names, read.response);
    parsedResponsesOf(this.context)?.add(request, read.facts);
    await request.complete(read.response, read.facts);
  }

  private take(id: string): Call | undefined {
    const call = this.calls.get(id);
    this.calls.delete(id);
    call?.request.close();
    call?.forgetPlan();
    return call;
  }
}

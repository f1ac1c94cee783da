import type { NodeOperationError } from 'n8n-workflow';

import {
  beginTaskRequest,
  type Fields,
  fieldsIn,
  forgetAnswers,
  type LiveToken,
  type NamedRequest,
  nameRequest,
  type OpenTaskRequest,
  type PlainResponse,
  type RequestContent,
  type ResponseFacts,
  type WithRedis,
} from '../../../src/internal';
import { parentContext } from '../n8nInternals/runningExecution/subNode';
import { runningNode } from '../n8nInternals/runningExecution/workflowNodes';
import { FinalResponses } from './finalResponses';
import { rememberRequest } from './reports/bookedRequests';
import type { Responder } from './responders';
import { stopExecution } from './taskScope';
import type { MeteredContext } from './tasksOfCall';

/*
 * The one rule of the response cache, for every adapter: a response is reused only if the same node sends the same
 * content to the same responder. `nameRequest` defines which values of an attempt may differ. A miss costs one request,
 * whereas a false hit is a wrong result, so whatever is unknown counts as different.
 */

/** How a request and its response are cached for later attempts of the task. */
export interface Reuse {
  readonly content: RequestContent;
  /** If it is unknown, the response is not cached. */
  readonly responder: Responder | undefined;
  /**
   * Whether to keep the cached response even if the node fails. For example, embeddings stay valid when the vector
   * database is unavailable.
   */
  readonly isNeverAtFault?: boolean;
  factsOf(stored: PlainResponse): ResponseFacts;
  /** Called with each new or reused response, before it is cached. */
  onResponse?(request: OpenTaskRequest, facts: ResponseFacts): void;
}

export interface TaskOptions {
  readonly token: LiveToken;
  /** Whether this is the execution's only task, in which case stopping the task ends the execution. */
  readonly isAlone: boolean;
  /** All tasks of a batch execution, if known. The execution is ended only when all of them are stopped. */
  readonly batch?: readonly LiveToken[] | undefined;
  readonly reusesResponses: boolean;
  /** The `swarm.traceparent` of the task's current attempt. */
  readonly traceparent?: string | undefined;
}

/** One request of a task, from its lookup in the response cache until it ends. */
export interface TaskRequest {
  /** The cached response of an earlier attempt. If it is set, the request must not be sent. */
  readonly reused: PlainResponse | undefined;
  /** Whether `complete` has any effect. */
  readonly isCached: boolean;
  /** Caches the response. Call it for a reused response too. */
  complete(response: PlainResponse, facts?: ResponseFacts): Promise<void>;
  /** Stops watching for the task to be stopped. */
  close(): void;
}

/** Adds the response cache and stopping to the LLM requests that one node run makes for a task. */
export class TaskRequests {
  /** Set once the task is stopped. The node must fail with this error, even if its own code has caught it. */
  stopError: NodeOperationError | undefined;

  /**
   * The response cache keys of each request. A request that is resent after an error must keep its keys, or the task's
   * next attempt would not find the response.
   */
  private readonly names = new WeakMap<Reuse, NamedRequest | undefined>();
  private readonly finalResponses: FinalResponses;

  constructor(
    private readonly context: MeteredContext,
    private readonly withRedis: WithRedis,
    readonly options: TaskOptions,
  ) {
    const root = runningNode(context) ?? parentContext(context).getNode();
    this.finalResponses = new FinalResponses(context, root.name, (names) =>
      forgetAnswers(withRedis, options.token, names),
    );
  }

  /**
   * Looks up the cached response. Returns the error to throw if the task has been stopped.
   *
   * @param stopping is aborted with that error if the task is stopped during the request
   */
  async begin(
    reuse: Reuse | undefined,
    stopping: AbortController,
  ): Promise<TaskRequest | NodeOperationError> {
    const { context } = this;
    const { token, isAlone, batch } = this.options;
    const stop = () => (this.stopError ??= stopExecution(context, token));
    const request = await beginTaskRequest(this.withRedis, {
      ...{ token, batch },
      request: reuse && this.nameOf(reuse),
      factsOf: (stored) => (reuse as Reuse).factsOf(stored),
      onStop: isAlone || batch ? () => stopping.abort(stop()) : undefined,
    });
    if (request.kind === 'stopped') return stop();
    const { reused, names } = request;
    return {
      reused,
      isCached: names !== undefined,
      close: () => request.close(),
      complete: async (response, facts = reuse?.factsOf(response)) => {
        if (!names || !facts) return;
        if (response === reused) rememberRequest(context, undefined);
        if (!reuse?.isNeverAtFault) this.finalResponses.add(names, facts);
        reuse?.onResponse?.(request, facts);
        await request.complete(response, facts);
      },
    };
  }

  /** Records that a request failed with `error`: see `FinalResponses.callFailed`. */
  failed(error: unknown): void {
    this.finalResponses.callFailed(error);
  }

  private nameOf(reuse: Reuse): NamedRequest | undefined {
    if (this.options.reusesResponses && !this.names.has(reuse)) {
      this.names.set(reuse, cacheKeysOf(this.context, this.options, reuse));
    }
    return this.names.get(reuse);
  }
}

/** Returns undefined if the request must not be cached. */
export function cacheKeysOf(
  context: MeteredContext,
  { token, traceparent }: Pick<TaskOptions, 'token' | 'traceparent'>,
  { content, responder }: Pick<Reuse, 'content' | 'responder'>,
): NamedRequest | undefined {
  if (!responder) return undefined;
  const settings = {
    node: [context.getWorkflow().id, context.getNode().name],
    responder: [responder.settings, responder.credentials.map(withoutAccessToken)],
    request: content.settings,
  };
  const startedAt = context.getExecutionContext?.()?.establishedAt;
  const attempt = { token, traceparent, startedAt, timeZone: context.getTimezone?.() };
  return nameRequest(attempt, { ...content, settings });
}

/**
 * Leaves out an OAuth access token, which n8n renews, if something else identifies the account: the client's own
 * credentials, or the refresh token.
 */
function withoutAccessToken({ oauthTokenData, ...fields }: Fields): Fields {
  if (fields.grantType === 'clientCredentials') return fields;
  return { ...fields, grant: fieldsIn(oauthTokenData).refresh_token ?? oauthTokenData };
}

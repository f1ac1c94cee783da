import {
  type CallNames,
  readAnswer,
  readTurnRecords,
  storeAnswer,
  storeTurnRecord,
} from '../costs/responseCache';
import type { LiveToken } from '../domain/task';
import { type WithRedis, withRedisIfFast } from '../redis/client';
import { areStopped, watchBatchForStop } from '../tasks/stops';
import { type Origin, originOf, recordOf, type TurnRecord } from './memoryTurns';
import { type NamedRequest, similarName } from './requestNames';
import {
  isReusable,
  parseResponse,
  type PlainResponse,
  type ResponseFacts,
  serializeResponse,
} from './storedResponses';

/*
 * Stop and reuse for the LLM requests of a task. A request never fails because of them: while Redis is unavailable it is
 * sent, and its response is not stored.
 */

/** A response is searched for each identifier of its request. With more than these it is assumed to quote one. */
const MAX_IDENTIFIERS = 20;

export interface TaskRequestOptions {
  readonly token: LiveToken;
  /** From `nameRequest`. Without it no response is reused or stored. */
  readonly request: NamedRequest | undefined;
  /** Reads a stored response. Release 1.1.0 also stored responses that must not be reused. */
  factsOf(response: PlainResponse): ResponseFacts;
  /** Called when the task is stopped while the request is open. Without it a stop is ignored. */
  readonly onStop?: (() => void) | undefined;
  /** All tasks of the execution, if it has several. The request is stopped only when none of them needs it any more. */
  readonly batch?: readonly LiveToken[] | undefined;
}

export interface OpenTaskRequest {
  readonly kind: 'open';
  /** The response of an earlier attempt. If there is one, the request must not be sent. */
  readonly reused: PlainResponse | undefined;
  /** For `forgetAnswers`. */
  readonly names: CallNames | undefined;
  /** Stores the response for later attempts, if it is reusable. Call it for a reused response too. */
  complete(response: PlainResponse, facts: ResponseFacts): Promise<void>;
  /** Records that a memory will store this text in place of the response. */
  rememberAs(text: string): Promise<void>;
  /** Stops watching the task. Call it however the request ends. */
  close(): void;
}

/** Call it before an LLM request waits for its rate limit and budgets, which a reused response does not need. */
export async function beginTaskRequest(
  withRedis: WithRedis,
  { token, request, factsOf, onStop, batch }: TaskRequestOptions,
): Promise<OpenTaskRequest | { readonly kind: 'stopped' }> {
  const resolved = request && (await resolveHistory(withRedis, token, request));
  const { isStopped, answer } = await readAnswer(withRedis, token, resolved?.names);
  const mustStop = batch
    ? await withRedisIfFast(withRedis, (redis) => areStopped(redis, batch))
    : isStopped;
  if (mustStop && onStop) return { kind: 'stopped' };
  const stored = answer === undefined ? undefined : parseResponse(answer);
  const reused = stored && isReusable(factsOf(stored)) ? stored : undefined;
  // A new response may quote the turns of earlier attempts, so it belongs to the history as it is now.
  const source = reused ? resolved : resolved && withActualHistory(resolved);
  return {
    kind: 'open',
    reused,
    names: source?.names,
    async complete(response, facts) {
      if (!source || !(reused || isReusable(facts))) return;
      await Promise.allSettled([
        !reused && storeResponse(withRedis, token, source, response),
        facts.finalText !== undefined && recordTurn(withRedis, token, source, facts.finalText),
      ]);
    },
    rememberAs: async (text) => source && (await recordTurn(withRedis, token, source, text)),
    close:
      onStop && !reused ? watchBatchForStop(withRedis, batch ?? [token], onStop) : () => undefined,
  };
}

interface ResolvedRequest {
  readonly request: NamedRequest;
  readonly origin: Origin;
  readonly names: CallNames;
}

async function resolveHistory(
  withRedis: WithRedis,
  token: LiveToken,
  request: NamedRequest,
): Promise<ResolvedRequest> {
  const { exact, conversation, withoutHistory } = request;
  const keys = conversation.turns.map(({ key }) => key);
  const records = await readTurnRecords<TurnRecord>(withRedis, token, keys);
  const origin = originOf(conversation, token.fence, records);
  const similar =
    origin.historyId === conversation.historyId
      ? request.similar
      : similarName(token, withoutHistory, origin.historyId);
  return { request, origin, names: { exact, similar } };
}

function withActualHistory({ request, origin }: ResolvedRequest): ResolvedRequest {
  const { exact, similar, conversation } = request;
  const { historyId } = conversation;
  return { request, origin: { ...origin, historyId }, names: { exact, similar } };
}

async function storeResponse(
  withRedis: WithRedis,
  token: LiveToken,
  { request, names }: ResolvedRequest,
  response: PlainResponse,
): Promise<void> {
  const stored = serializeResponse(response);
  const { identifiers } = request;
  const quotesIdentifier =
    identifiers.length > MAX_IDENTIFIERS || identifiers.some((value) => stored.includes(value));
  await storeAnswer(withRedis, token, quotesIdentifier ? { ...names, similar: '' } : names, stored);
}

async function recordTurn(
  withRedis: WithRedis,
  token: LiveToken,
  { request, origin }: ResolvedRequest,
  finalText: string,
): Promise<void> {
  const turn = recordOf(request.conversation, origin, token.fence, finalText);
  if (turn) await storeTurnRecord(withRedis, token, turn.key, turn.record);
}

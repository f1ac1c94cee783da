import type { LiveToken } from '../../base/domain/task';
import { type WithRedis, withRedisIfFast } from '../../base/redis/client';
import {
  type HistoryOrigin,
  originOf,
  recordOf,
  type TurnRecord,
} from '../../llm/responseCache/memoryTurns';
import { type NamedRequest, similarName } from '../../llm/responseCache/requestNames';
import {
  type CallNames,
  readAnswer,
  readTurnRecords,
  storeAnswer,
  storeTurnRecord,
  TIMED_PREFIX,
} from '../../llm/responseCache/store';
import {
  isReusable,
  parseResponse,
  type PlainResponse,
  type ResponseFacts,
  serializeResponse,
} from '../../llm/responseCache/storedResponses';
import { containsTime } from '../../llm/responseCache/timesInResponses';
import { areStopped, watchBatchForStop } from '../tasks/cancel/stopFlag';

/*
 * Adds response caching and cancellation to a task's LLM requests. Both are best effort: while Redis is unavailable,
 * the request is sent anyway and its response is not cached.
 */

/**
 * A request may contain identifiers that change with each attempt, such as delivery tokens. If the response quotes one,
 * it is reused only for an identical request. With more identifiers than this limit, the response is not searched and
 * is assumed to quote an identifier.
 */
const MAX_IDENTIFIERS = 20;

export interface TaskRequestOptions {
  readonly token: LiveToken;
  /** The cache keys from `nameRequest`, or undefined to bypass the response cache. */
  readonly request: NamedRequest | undefined;
  /** Extracts the finish reason and the other properties that decide whether a cached response is reusable. */
  factsOf(response: PlainResponse): ResponseFacts;
  /** Called if the task is stopped during the request. If omitted, stopping the task does not affect the request. */
  readonly onStop?: (() => void) | undefined;
  /** All tasks of the execution, if it runs a batch. The request is stopped only when every task has been stopped. */
  readonly batch?: readonly LiveToken[] | undefined;
}

export interface OpenTaskRequest {
  readonly kind: 'open';
  /** The cached response from an earlier attempt. If it is set, the request must not be sent. */
  readonly reused: PlainResponse | undefined;
  /** The request's cache keys, to pass to `forgetAnswers`. */
  readonly names: CallNames | undefined;
  /** Stores the response for later attempts, if it is reusable. Call it for a reused response too. */
  complete(response: PlainResponse, facts: ResponseFacts): Promise<void>;
  /** Records that chat memory will store this text, such as an output parser's result, instead of the raw response. */
  rememberAs(text: string): Promise<void>;
  /** Stops watching for the task to be stopped. Always call it when the request ends, even after an error. */
  close(): void;
}

/**
 * Looks up a cached response and starts watching for the task to be stopped. Call it before reserving rate limit
 * capacity and budget, because a cache hit needs neither.
 */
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
  // Earlier attempts of the task may have added messages to the chat history. The cache lookup can ignore those
  // messages, but the model sees them. So the cache key of a new response must cover the full history.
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
  readonly origin: HistoryOrigin;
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
  const dependsOnTime = names.similar.startsWith(TIMED_PREFIX) && containsTime(response);
  const similar = quotesIdentifier || dependsOnTime ? '' : names.similar;
  await storeAnswer(withRedis, token, { ...names, similar }, stored);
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

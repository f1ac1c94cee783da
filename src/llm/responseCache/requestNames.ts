import { setNewest } from '../../base/core/maps';
import { sha256 } from '../../base/core/sha256';
import type { LiveToken } from '../../base/domain/task';
import type { PromptMessage } from '../providers/promptMessages';
import { AttemptValues, type CurrentAttempt } from './attemptValues';
import { type Conversation, conversationOf } from './memoryTurns';
import { refersToRemoteContent } from './remoteContent';
import { type CallNames, TIMED_PREFIX } from './store';

/** Everything that determines the response to an LLM request. */
export interface RequestContent {
  readonly model: string;
  /** Everything else that is sent or selects the responder, such as tools, options, the URL and the credential. */
  readonly settings: object;
  readonly messages: readonly PromptMessage[];
}

/**
 * The response cache keys and hashes of an LLM request. The fallback key `similar` is computed from the chat history as
 * sent, including any turns that earlier attempts added.
 */
export interface NamedRequest extends CallNames {
  /**
   * The hash of the request without its chat history, with attempt-specific values masked. It starts with
   * `TIMED_PREFIX` if a time was masked.
   */
  readonly withoutHistory: string;
  readonly conversation: Conversation;
  /**
   * Values in the prompt that could identify this attempt, such as its delivery token. A response that quotes any of
   * them must not be reused by another attempt.
   */
  readonly identifiers: readonly string[];
}

/**
 * Computes an LLM request's response cache keys, in linear time. Identical requests within a task attempt are numbered,
 * and the number is part of the key. If a task sends the same prompt twice, its retry therefore gets both responses in
 * order.
 *
 * @param now the current Unix time in ms
 * @returns undefined if the request refers to remote content, or cannot be serialised as JSON
 */
export function nameRequest(
  attempt: CurrentAttempt,
  { model, settings, messages }: RequestContent,
  now = Date.now(),
): NamedRequest | undefined {
  const { token } = attempt;
  try {
    if (refersToRemoteContent(messages)) return undefined;
    const about = [token.fingerprint, model, settings];
    const values = new AttemptValues(attempt, now);
    const hashes = messages.map((message) =>
      maskedHash(partsOf(message), (text) =>
        message.role === 'system' ? values.maskWithTime(text) : values.mask(text),
      ),
    );
    const { conversation, others } = conversationOf(messages, hashes);
    const hash = maskedHash([about, others], (text) => values.mask(text));
    const withoutHistory = values.hasMaskedTime ? TIMED_PREFIX + hash : hash;
    return {
      exact: numbered(token, JSON.stringify([about, messages.map(partsOf)])),
      similar: similarName(token, withoutHistory, conversation.historyId),
      withoutHistory,
      conversation,
      identifiers: [...values.identifiers],
    };
  } catch {
    return undefined;
  }
}

/**
 * Computes the fallback cache key (`similar`), which ignores values that differ between attempts. The key includes a
 * counter that each call increments, so call this only once per request and chat history.
 */
export function similarName(token: LiveToken, withoutHistory: string, historyId: string): string {
  const prefix = withoutHistory.startsWith(TIMED_PREFIX) ? TIMED_PREFIX : '';
  return prefix + numbered(token, `${withoutHistory} ${historyId}`);
}

function partsOf({ role, content, toolCalls, toolCallId, name }: PromptMessage): unknown[] {
  return [role, content, toolCalls, toolCallId, name];
}

function maskedHash(data: unknown, mask: (text: string) => string): string {
  return sha256(
    JSON.stringify(data, (_name, value: unknown) =>
      typeof value === 'string' ? mask(value) : value,
    ),
  );
}

/**
 * Maximum number of task attempts whose request counters are cached (LRU). A cap is needed because this module is not
 * told when an attempt ends.
 */
const MAX_RUNS = 1000;
const countsByRun = new Map<string, Map<string, number>>();

function countsOf({ queueId, key, fence }: LiveToken): Map<string, number> {
  const run = `${queueId}\n${key}\n${fence}`;
  return setNewest(countsByRun, run, countsByRun.get(run) ?? new Map<string, number>(), MAX_RUNS);
}

function numbered(token: LiveToken, content: string): string {
  const hash = sha256(content).slice(0, 32);
  const counts = countsOf(token);
  const count = (counts.get(hash) ?? 0) + 1;
  counts.set(hash, count);
  return `${hash}:${count}`;
}

/** Makes an attempt that continues at the failed node number its requests after those of the restored nodes. */
export function continueNumbering(token: LiveToken, usedNames: readonly string[]): void {
  const counts = countsOf(token);
  for (const name of usedNames) {
    const [hash = '', count] = name.split(':').slice(-2);
    counts.set(hash, Math.max(counts.get(hash) ?? 0, Number(count)));
  }
}

import { isObject, type Json } from '../../base/core/json';
import { sha256 } from '../../base/core/sha256';
import { type PromptMessage, textOfContent } from '../providers/promptMessages';

/*
 * Makes the response cache work for agents with chat memory.
 *
 * A turn is a user message, any tool calls and the final response. Suppose that attempt 1 of a task sends a message
 * with the chat history H, and memory saves the resulting turn T. Attempt 2 sends the same message with the history H +
 * T, and would miss the cache.
 *
 * Always ignoring T is unsafe, because it may be the only difference between two chats. Instead, attempt 1 stores a
 * `TurnRecord` that links T to H. Attempt 2 is looked up under H only if all of these conditions hold:
 *
 * - Its history contains T, and T has the same user message as the current request.
 * - The messages before T equal H. A sliding memory window may have dropped the oldest messages, but not all.
 * - Every turn after T was added by this task.
 * - If either attempt added turns before making this request, the other attempt added identical turns.
 * - No other recorded history matches.
 */

/** Hashes of the parts of an LLM request that relate to chat memory. */
export interface Conversation {
  /** The hash of the current user message, which chat memory will store along with the final response. */
  readonly question: string;
  /** The hash of the chat history: all messages between the system message and the current user message. */
  readonly historyId: string;
  /**
   * The concatenated short hashes of the history's messages. Undefined if there are more than `MAX_HISTORY_MESSAGES`.
   */
  readonly history: string | undefined;
  /** The complete turns at the end of the history, oldest first. */
  readonly turns: readonly Turn[];
}

interface Turn {
  /** The hash of the turn's user message and final response. */
  readonly key: string;
  readonly question: string;
  /** The character offset of the turn's first message in `Conversation.history`. */
  readonly start: number;
}

/** Identifies the chat history that a request would have had if earlier attempts had not added turns to it. */
export interface HistoryOrigin {
  readonly historyId: string;
  /**
   * The hash of the chat turns that the task attempt added to memory before making this request, or '' if it added
   * none.
   */
  readonly added: string;
}

/**
 * Describes the LLM request that produced a chat turn (a user message and its reply): which task attempt sent it, and
 * with what chat history.
 */
export interface TurnRecord extends HistoryOrigin {
  readonly fence: number;
  readonly history: string;
  /**
   * Whether the chat history already contained the same user message and response. If so, this record matches only an
   * identical history. A partial match could be a different chat whose older messages were dropped from memory.
   */
  readonly recurs: boolean;
}

/**
 * The longest chat history for which a `TurnRecord` is stored, since each record holds one hash per message. With a
 * longer history, a cached response is reused only if the history is identical.
 */
const MAX_HISTORY_MESSAGES = 200;

const SHORT_LENGTH = 16;
const short = (hash: string) => hash.slice(0, SHORT_LENGTH);

/**
 * Splits a request's messages into the chat history and the rest.
 *
 * @param hashes one hash per message, computed with attempt-specific values masked
 * @returns the history's hashes as `conversation`, and the remaining messages' hashes as `others`
 */
export function conversationOf(
  messages: readonly PromptMessage[],
  hashes: readonly string[],
): { conversation: Conversation; others: string } {
  const roles = messages.map(({ role }) => role);
  const first = Math.max(
    0,
    roles.findIndex((role) => role !== 'system'),
  );
  // The history ends where the current prompt begins. If the prompt spans consecutive user messages, step back to the
  // first: agents send attachments as a second message, which chat memory does not store.
  let end = Math.max(first, roles.lastIndexOf('user'));
  while (end > first && roles[end - 1] === 'user') end -= 1;
  const history = hashes.slice(first, end);
  const isRecorded = history.length <= MAX_HISTORY_MESSAGES;
  return {
    conversation: {
      question: hashes[end] ?? '',
      historyId: sha256(history.join('')).slice(0, 32),
      history: isRecorded ? history.map(short).join('') : undefined,
      turns: isRecorded ? trailingTurns(messages.slice(first, end), history) : [],
    },
    others: JSON.stringify([hashes.slice(0, first), hashes.slice(end)]),
  };
}

function trailingTurns(messages: readonly PromptMessage[], hashes: readonly string[]): Turn[] {
  const turns: Turn[] = [];
  let last = messages.at(-1);
  for (let at = messages.length - 2; at >= 0 && last?.role === 'assistant'; at -= 1) {
    const { role } = messages[at] ?? {};
    if (role === 'assistant' || role === 'tool') continue;
    if (role !== 'user') break;
    const question = hashes[at] ?? '';
    const key = turnKey(question, withoutToolLog(textOfContent(last.content)));
    turns.unshift({ key, question, start: at * SHORT_LENGTH });
    last = messages[at - 1];
  }
  return turns;
}

/**
 * Strips the tool call log that early n8n 2 versions prepend to a stored response. Cutting at the wrong place only
 * causes a cache miss.
 */
const withoutToolLog = (stored: string): string =>
  stored.startsWith('[Used tools: ') ? stored.slice(stored.lastIndexOf('] ') + 1) : stored;

function turnKey(question: string, response: string): string {
  return sha256(question + canonicalResponse(response)).slice(0, 32);
}

/** Normalises a response for comparison, because agents trim it and reformat its JSON before parsing or storing it. */
export const canonicalResponse = (response: string): string =>
  canonicalJson(response).replace(/\s/g, '');

/**
 * Normalises JSON by sorting keys and removing code fences and wrappers such as `{ "output": … }`. Other text is
 * returned unchanged.
 */
function canonicalJson(text: string): string {
  try {
    let value = JSON.parse(text.trim().replace(/^```(?:json)?|```$/g, '')) as Json;
    while (isObject(value) && Object.keys(value).length === 1)
      value = Object.values(value)[0] ?? null;
    return JSON.stringify(value, (_name, part: unknown) =>
      isObject(part)
        ? Object.fromEntries(Object.entries(part).sort(([a], [b]) => (a < b ? -1 : 1)))
        : part,
    );
  } catch {
    return text;
  }
}

/**
 * Chooses the chat history under which a request is looked up in the response cache. Earlier attempts of the task may
 * have added turns to the history. Those turns are ignored if the rules at the top of this file allow it.
 *
 * @param records the stored records for `conversation.turns`, by turn key
 */
export function originOf(
  { question, historyId, history = '', turns }: Conversation,
  fence: number,
  records: ReadonlyMap<string, readonly TurnRecord[]>,
): HistoryOrigin {
  let added = '';
  let isAddedNow = true;
  for (const turn of turns.toReversed()) {
    const before = history.slice(0, turn.start);
    const fitting = (records.get(turn.key) ?? []).filter((record) => fits(record, before));
    if (fitting.length === 0) break;
    isAddedNow &&= fitting.some((record) => record.fence === fence);
    if (isAddedNow) {
      added = short(sha256(history.slice(turn.start)));
    } else if (turn.question === question) {
      const [first, ...others] = fitting.filter((record) => record.added === added);
      if (others.some((other) => other.historyId !== first?.historyId)) break;
      if (first) return { historyId: first.historyId, added };
    }
  }
  return { historyId, added };
}

/**
 * Returns whether a record's chat history matches `before`. The oldest messages may be missing from `before`, because
 * chat memory keeps only a window of recent messages.
 *
 * @param before the current request's chat history up to the recorded turn, as message hashes
 */
function fits({ history, recurs }: TurnRecord, before: string): boolean {
  return history === before || (before !== '' && !recurs && history.endsWith(before));
}

/**
 * Builds the `TurnRecord` for a final response. Returns undefined if the history is too long to record.
 *
 * @param origin the history with which the model originally produced the response
 */
export function recordOf(
  { question, historyId, history, turns }: Conversation,
  origin: HistoryOrigin,
  fence: number,
  response: string,
): { key: string; record: TurnRecord } | undefined {
  if (history === undefined) return undefined;
  const key = turnKey(question, response);
  const recurs = origin.historyId === historyId && turns.some((turn) => turn.key === key);
  return { key, record: { ...origin, fence, history, recurs } };
}

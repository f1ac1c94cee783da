import { isObject, type Json, sha256 } from '../core/json';
import { type PromptMessage, textOfContent } from './promptMessages';

/*
 * An agent with a memory finds its own turn (the user message, its tool calls and its final response) in the history
 * when its task is retried. Dropping such turns from the comparison is not enough, because they may be all that tells two
 * chats apart. Instead each final response leaves a `TurnRecord`, and a request takes over the history of an earlier one
 * only if all of this holds:
 *
 * - Its history contains the turn that the earlier request produced, for the same user message.
 * - The messages before that turn are the earlier history. A window may have dropped the oldest, but not all of them.
 * - Every later turn was added by this task.
 * - Both attempts had added the same turns of their own before they made the request.
 * - No other history fits.
 */

/** The hashes of a request that concern its memory. */
export interface Conversation {
  /** Hash of the user message that a memory will store with the final response. */
  readonly question: string;
  /** Hash of all messages between the system message and that user message. */
  readonly historyId: string;
  /** The short hashes of these messages, joined. Undefined when there are too many to record. */
  readonly history: string | undefined;
  /** The complete turns at the end of the history, oldest first. */
  readonly turns: readonly Turn[];
}

interface Turn {
  /** Hash of its user message and its final response. */
  readonly key: string;
  readonly question: string;
  /** Offset of its first message in `history`. */
  readonly start: number;
}

/** The history of a request, as if no earlier attempt had added to it. */
export interface Origin {
  readonly historyId: string;
  /** Hash of the turns that the request's own attempt had added; empty for none. */
  readonly added: string;
}

/** The request that produced a turn. */
export interface TurnRecord extends Origin {
  readonly fence: number;
  readonly history: string;
  /** The history already had an equal turn. Another chat may have it too, and look like this one after its window moved. */
  readonly recurs: boolean;
}

/** Each record holds its whole history, so a longer history is only compared exactly. */
const MAX_HISTORY_MESSAGES = 200;

const SHORT_LENGTH = 16;
const short = (hash: string) => hash.slice(0, SHORT_LENGTH);

/**
 * @param hashes one for each message, without the values that differ between attempts
 * @returns `others`: the hashes of all messages outside the history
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
  // An agent sends attachments as a second user message, which its memory does not store.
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

/** Early versions of n8n 2 store the tool calls in front of the response. A wrong cut matches no record, so it is safe. */
const withoutToolLog = (stored: string): string =>
  stored.startsWith('[Used tools: ') ? stored.slice(stored.lastIndexOf('] ') + 1) : stored;

function turnKey(question: string, response: string): string {
  return sha256(question + canonicalResponse(response)).slice(0, 32);
}

/** Agents trim a response and reformat its JSON before they parse or store it. Neither changes the result. */
export const canonicalResponse = (response: string): string =>
  canonicalJson(response).replace(/\s/g, '');

/** With sorted keys, and without a code fence or a wrapper such as `{ "output": … }`. Other text is returned as it is. */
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

/** @param records those of `conversation.turns`, by key */
export function originOf(
  { question, historyId, history = '', turns }: Conversation,
  fence: number,
  records: ReadonlyMap<string, readonly TurnRecord[]>,
): Origin {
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

/** @param before the messages in front of the record's turn in a later request */
function fits({ history, recurs }: TurnRecord, before: string): boolean {
  return history === before || (before !== '' && !recurs && history.endsWith(before));
}

/**
 * The record of the turn that a final response completes. Undefined when the history is too long.
 *
 * @param origin the history with which the model produced the response
 */
export function recordOf(
  { question, historyId, history, turns }: Conversation,
  origin: Origin,
  fence: number,
  response: string,
): { key: string; record: TurnRecord } | undefined {
  if (history === undefined) return undefined;
  const key = turnKey(question, response);
  const recurs = origin.historyId === historyId && turns.some((turn) => turn.key === key);
  return { key, record: { ...origin, fence, history, recurs } };
}

import { isObject, type Json, type JsonObject } from '../core/json';
import { looksLikeClaim } from './claims';

/*
 * A run is the task that combines a conversation's messages. Its `data` is the last message's `data`, plus:
 *
 * - `text`: the texts of all messages, separated by line breaks; empty if none has text
 * - `messages`: one entry per message, in sending order, with the message's task fields and `sent_at`
 *
 * The last message's `data` may already have fields with these two names. Values that would be lost by overwriting them
 * are kept as `original_text` and `original_messages`.
 *
 * A message's `ref` may point to a payload stored in Redis. The run is published without that payload. If the message's
 * signed headers grant access to the payload, its entry gets the placeholder `payload: null`, which is filled in before
 * the run starts.
 */

export const ORIGINAL = { text: 'original_text', messages: 'original_messages' } as const;

/** An element of `data.messages`. */
export type MessageEntry = JsonObject;

const isEntry = (value: Json): value is MessageEntry =>
  isObject(value) &&
  ['task_id', 'intent', 'sent_at'].every((name) => typeof value[name] === 'string');

/** Returns the chat messages in `data.messages`. Empty if that field is absent or holds the sender's own data. */
export function entriesIn(data: JsonObject | null | undefined): readonly MessageEntry[] {
  const messages = data?.messages;
  return Array.isArray(messages) && messages.every(isEntry) ? messages : [];
}

export const dataOf = ({ data }: MessageEntry): JsonObject => (isObject(data) ? data : {});

/** Returns the entry's `ref` if it refers to a stored payload. */
export function claimOf({ ref }: MessageEntry): string | undefined {
  return typeof ref === 'string' && looksLikeClaim(ref) ? ref : undefined;
}

/** Sets the placeholder `payload: null` if the entry may load its stored payload, and otherwise removes `payload`. */
export function withPayloadMark(entry: MessageEntry, allowed: readonly string[]): MessageEntry {
  const claim = claimOf(entry);
  if (claim === undefined) return entry;
  const { payload: _loaded, ...others } = entry;
  return allowed.includes(claim) ? { ...others, payload: null } : others;
}

/** Returns the payload references of the entries that have the placeholder `payload: null`. */
export function markedClaims(data: JsonObject | null | undefined): string[] {
  return entriesIn(data).flatMap((entry) => (entry.payload === null ? (claimOf(entry) ?? []) : []));
}

/** Fills the loaded payloads into `data.messages` for the workflow. An expired payload stays null. */
export function completedData(
  data: JsonObject,
  payloadOf: (claim: string | undefined) => Json | undefined,
): JsonObject {
  const entries = entriesIn(data).map((entry) =>
    entry.payload === null ? { ...entry, payload: payloadOf(claimOf(entry)) ?? null } : entry,
  );
  return entries.length > 0 ? { ...data, messages: entries } : data;
}

/**
 * Removes the loaded payloads from `data.messages`, so that forwarding the data does not exceed the task size limit.
 */
export function withoutPayloads(data: JsonObject): JsonObject {
  const messages = entriesIn(data).map((entry) => withPayloadMark(entry, []));
  return messages.length > 0 ? { ...data, messages } : data;
}

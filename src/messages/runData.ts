import { isObject, type Json, type JsonObject } from '../core/json';
import { looksLikeClaim } from './claims';

/*
 * The `data` of a conversation's run is that of its last message, with these fields:
 *
 * | field | content |
 * |---|---|
 * | `text` | the texts of the messages, separated by line breaks; empty if none has text |
 * | `messages` | an entry for each message in the order of sending: its task, with `sent_at` |
 * | `original_text`, `original_messages` | what the last message itself had in the two fields above |
 *
 * Stored payloads are not part of the published run. An entry has `payload: null` if its own message was allowed to load
 * its `ref`, and the payload is filled in before the run starts.
 */

export const ORIGINAL = { text: 'original_text', messages: 'original_messages' } as const;

/** An element of `data.messages`. */
export type Entry = JsonObject;

const isEntry = (value: Json): value is Entry =>
  isObject(value) &&
  ['task_id', 'intent', 'sent_at'].every((name) => typeof value[name] === 'string');

/** The entries in the data of a run. Empty if `messages` is absent or a field of the sender. */
export function entriesIn(data: JsonObject | null | undefined): readonly Entry[] {
  const messages = data?.messages;
  return Array.isArray(messages) && messages.every(isEntry) ? messages : [];
}

export const dataOf = ({ data }: Entry): JsonObject => (isObject(data) ? data : {});

/** The stored payload that the `ref` of an entry names. */
export function claimOf({ ref }: Entry): string | undefined {
  return typeof ref === 'string' && looksLikeClaim(ref) ? ref : undefined;
}

/** Marks the payload of an entry for loading if its claim is allowed, and removes it otherwise. */
export function withPayloadMark(entry: Entry, allowed: readonly string[]): Entry {
  const claim = claimOf(entry);
  if (claim === undefined) return entry;
  const { payload: _loaded, ...others } = entry;
  return allowed.includes(claim) ? { ...others, payload: null } : others;
}

/** The claims of the entries that are marked for loading. */
export function markedClaims(data: JsonObject | null | undefined): string[] {
  return entriesIn(data).flatMap((entry) => (entry.payload === null ? (claimOf(entry) ?? []) : []));
}

/** The data of a run as the workflow gets it. A payload that is no longer stored stays null. */
export function completedData(
  data: JsonObject,
  payloadOf: (claim: string | undefined) => Json | undefined,
): JsonObject {
  const entries = entriesIn(data).map((entry) =>
    entry.payload === null ? { ...entry, payload: payloadOf(claimOf(entry)) ?? null } : entry,
  );
  return entries.length > 0 ? { ...data, messages: entries } : data;
}

/** The data of a run without the loaded payloads, which would exceed the size limit of a task that it is sent on in. */
export function withoutPayloads(data: JsonObject): JsonObject {
  const messages = entriesIn(data).map((entry) => withPayloadMark(entry, []));
  return messages.length > 0 ? { ...data, messages } : data;
}

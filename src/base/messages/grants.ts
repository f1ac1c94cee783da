import { type GroupName, readJoinKey } from '../domain/groups';
import type { Headers } from '../domain/message';
import { CLAIM_PREFIX, HEADER } from '../domain/names';
import { claimsIn } from './claims';

/**
 * Filters payload references down to those that the sender may access itself. Only these are granted to the new task,
 * so merely mentioning a reference in a string grants nothing.
 */
export type PassOn = (claims: readonly string[]) => Promise<readonly string[]>;

/** Maximum number of payloads granted to one task. Their references take up space in a header and in the item. */
const MAX_PASSED_ON = 200;

const CLAIMS = /claim:[0-9a-f-]{36}/g;

/** Returns the distinct payload references (`claim:<uuid>`) found anywhere in a value. */
export function claimsWithin(value: unknown): string[] {
  return [...new Set(JSON.stringify(value ?? null).match(CLAIMS))];
}

/**
 * Returns the stored payloads that a reader of a task's result may load. The result must mention the payload, and the
 * task must have had access to it. Version 1.0 did not record access, so for its results a mention is enough.
 *
 * @compat 1.0.0 data
 */
export function claimsOfResult(ended: {
  readonly result?: unknown;
  readonly claims?: readonly string[] | undefined;
}): readonly string[] {
  return ended.claims ?? claimsWithin(ended.result);
}

/**
 * Returns the payload references in `content` that are granted to the receiving task.
 *
 * @param passOn omitted if the sender is a trusted program, in which case every reference is granted
 */
export async function passedOn(content: unknown, passOn?: PassOn): Promise<string[]> {
  if (Buffer.isBuffer(content) && !content.includes(CLAIM_PREFIX)) return [];
  const named = claimsWithin(Buffer.isBuffer(content) ? content.toString() : content);
  if (named.length === 0) return [];
  return [...((await passOn?.(named)) ?? named)].slice(0, MAX_PASSED_ON);
}

/** An entry in the signed `HEADER.rights` list that identifies a join task: the task sent when a fan-out group ends. */
const JOINS = 'join';

/**
 * Builds the signed header that lists the payloads a task may access. `joins` marks the task as the join (follow-up)
 * task of a fan-out group.
 */
export function grantsHeader(claims: readonly string[], joins = false): Headers {
  return { [HEADER.rights]: JSON.stringify(joins ? [...claims, JOINS] : claims) };
}

/**
 * Returns the header that lists the payloads a task may access, with `claims` added. Returns `{}` for a task from
 * version 1.0, which has no such list and may access every payload that it mentions.
 *
 * @compat 1.0.0 data
 */
export function withGrants(headers: Headers, claims: readonly string[]): Headers {
  const before = readHeader(headers);
  return before ? grantsHeader([...before, ...claims]) : {};
}

const readHeader = ({ [HEADER.rights]: header }: Headers): string[] | undefined =>
  typeof header === 'string' ? (JSON.parse(header) as string[]) : undefined;

/**
 * Returns a task's access rights, mainly the stored payloads it may load. Undefined for a task from version 1.0.
 *
 * @compat 1.0.0 data
 */
export function grantsOf(headers: Headers): readonly string[] | undefined {
  const grants = readHeader(headers);
  return grants && [...grants, ...claimsIn(headers)];
}

/**
 * Returns whether a task may act as the join (follow-up) task of a fan-out group. This checks the signed `rights`
 * rather than the task's key, which any sender could forge. Tasks from version 1.0 have no `rights` and are allowed.
 *
 * @compat 1.0.0 data
 */
export function mayJoin(rights: readonly string[] | undefined): boolean {
  return !rights || rights.includes(JOINS);
}

/** If the task is the join (follow-up) task of a fan-out group, returns that group. Otherwise returns undefined. */
export function joinedGroup(headers: Headers, key: string): GroupName | undefined {
  const group = readJoinKey(key);
  return group && mayJoin(readHeader(headers)) ? group : undefined;
}

/** The headers that grant a task access to payloads and groups, or make it a member of a group. */
const GIVEN = [HEADER.claims, HEADER.rights, HEADER.child];
/** Headers that describe earlier attempts. They are removed when a dead letter runs again, to reset its attempts. */
export const ENDED: readonly string[] = [HEADER.reason, HEADER.failure, HEADER.attempt];

/**
 * Converts a dead letter's headers to those of a new task without payload access or group membership. These privileges
 * are saved in the `givenUp` header, so that a later replay can restore them.
 */
export function withoutGrants(headers: Headers): Headers {
  const isKept = ([name]: [string, unknown]) => ![...GIVEN, ...ENDED].includes(name);
  const given = Object.fromEntries(GIVEN.map((name) => [name, headers[name]]));
  return {
    [HEADER.givenUp]: JSON.stringify(given),
    ...Object.fromEntries(Object.entries(headers).filter(isKept)),
    [HEADER.rights]: '[]',
  };
}

/** Restores the payload access and group membership that `withoutGrants` removed. Used to replay a dead letter. */
export function withGrantsAgain(headers: Headers): Headers {
  const { [HEADER.givenUp]: given, [HEADER.rights]: _none, ...others } = headers;
  return typeof given === 'string' ? { ...others, ...(JSON.parse(given) as Headers) } : headers;
}

import { type GroupName, readJoinKey } from '../domain/groups';
import type { Headers } from '../domain/message';
import { CLAIM_PREFIX, HEADER } from '../domain/names';
import { claimsIn } from './claims';

/**
 * Says which of these stored payloads the sender may use itself. Only they are passed on to the task that names them:
 * a name that merely stands in a text grants nothing.
 */
export type PassOn = (claims: readonly string[]) => Promise<readonly string[]>;

/** Payloads that are passed on with one task. Their names travel in a header and in the item. */
const MAX_PASSED_ON = 200;

const CLAIMS = /claim:[0-9a-f-]{36}/g;

/** The claims anywhere in a value, each once. */
export function claimsWithin(value: unknown): string[] {
  return [...new Set(JSON.stringify(value ?? null).match(CLAIMS))];
}

/**
 * The payloads in the result of a task that its readers may use: those that its run could use itself. Version 1.0 did
 * not say which, so then it is all that the result names.
 */
export function claimsOfResult(ended: {
  readonly result?: unknown;
  readonly claims?: readonly string[] | undefined;
}): readonly string[] {
  return ended.claims ?? claimsWithin(ended.result);
}

/** @param passOn absent: the sender is a program, which names only what it wants to pass on */
export async function passedOn(content: unknown, passOn?: PassOn): Promise<string[]> {
  if (Buffer.isBuffer(content) && !content.includes(CLAIM_PREFIX)) return [];
  const named = claimsWithin(Buffer.isBuffer(content) ? content.toString() : content);
  if (named.length === 0) return [];
  return [...((await passOn?.(named)) ?? named)].slice(0, MAX_PASSED_ON);
}

/** Beside claims: the task joins the group that its key names. */
const JOINS = 'join';

/** The signed header with what a task was given. */
export function grantsHeader(claims: readonly string[], joins = false): Headers {
  return { [HEADER.rights]: JSON.stringify(joins ? [...claims, JOINS] : claims) };
}

/** The same header with further payloads. None when version 1.0 sent the task, which may use each that it names. */
export function withGrants(headers: Headers, claims: readonly string[]): Headers {
  const before = readHeader(headers);
  return before ? grantsHeader([...before, ...claims]) : {};
}

const readHeader = ({ [HEADER.rights]: header }: Headers): string[] | undefined =>
  typeof header === 'string' ? (JSON.parse(header) as string[]) : undefined;

/** What a task was given by its sender. Undefined when version 1.0 sent it, which did not say it. */
export function grantsOf(headers: Headers): readonly string[] | undefined {
  const grants = readHeader(headers);
  return grants && [...grants, ...claimsIn(headers)];
}

/**
 * Whether a task with these grants joins the group that its key names. Anyone can give a task such a key, so the key
 * alone does not count. Version 1.0 did not say it.
 */
export function mayJoin(rights: readonly string[] | undefined): boolean {
  return !rights || rights.includes(JOINS);
}

/** The group that a task joins. */
export function joinedGroup(headers: Headers, key: string): GroupName | undefined {
  return mayJoin(readHeader(headers)) ? readJoinKey(key) : undefined;
}

/** The headers that grant a task access to payloads and groups, or make it a member of a group. */
const GIVEN = [HEADER.claims, HEADER.rights, HEADER.child];
/** Headers of earlier attempts. A task that runs again counts them from zero. */
export const ENDED: readonly string[] = [HEADER.reason, HEADER.failure, HEADER.attempt];

/** The headers of a dead letter as those of a new task that was given nothing. One of them keeps the rest for a replay. */
export function withoutGrants(headers: Headers): Headers {
  const isKept = ([name]: [string, unknown]) => ![...GIVEN, ...ENDED].includes(name);
  const given = Object.fromEntries(GIVEN.map((name) => [name, headers[name]]));
  return {
    [HEADER.givenUp]: JSON.stringify(given),
    ...Object.fromEntries(Object.entries(headers).filter(isKept)),
    [HEADER.rights]: '[]',
  };
}

/** The headers of a dead letter for its replay. */
export function withGrantsAgain(headers: Headers): Headers {
  const { [HEADER.givenUp]: given, [HEADER.rights]: _none, ...others } = headers;
  return typeof given === 'string' ? { ...others, ...(JSON.parse(given) as Headers) } : headers;
}

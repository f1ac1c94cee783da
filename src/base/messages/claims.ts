import { randomUUID } from 'node:crypto';

import { ValidationError } from '../core/errors';
import { truncate } from '../core/text';
import type { TaskBody } from '../domain/taskBody';
import { CLAIM_PREFIX, HEADER } from '../domain/names';

const CLAIM = /^claim:([0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12})$/;

/** Generates a claim (the reference to a stored payload) of the form `claim:<uuid>`. */
export function newClaim(): string {
  return `${CLAIM_PREFIX}${randomUUID()}`;
}

/** Returns whether a `ref` has the `claim:` prefix of a stored payload. The rest may still be malformed. */
export function looksLikeClaim(ref: string): boolean {
  return ref.startsWith(CLAIM_PREFIX);
}

/** Returns whether a string is a well-formed payload reference. The payload need not exist. */
export function isClaim(name: string): boolean {
  return CLAIM.test(name);
}

/**
 * Returns the UUID in a claim (a reference to a stored payload).
 *
 * @throws ValidationError when the claim is malformed
 */
export function claimId(claim: string): string {
  const [, id] = CLAIM.exec(claim) ?? [];
  if (id !== undefined) return id;
  throw new ValidationError(
    'Claim',
    `${JSON.stringify(truncate(claim, 80))} is not a valid payload claim`,
    'Use the claim that Payload: Store returned, unchanged. The format is "claim:" followed by a lowercase UUID.',
  );
}

/** Returns the payload references in a task's `ref` and `data_claim` fields, including malformed ones. */
export function claimsNamed({
  ref,
  data_claim: data,
}: Pick<TaskBody, 'ref' | 'data_claim'>): string[] {
  return [ref, data].filter((one): one is string => typeof one === 'string' && looksLikeClaim(one));
}

/** Returns the payload references that the headers allow a task to load, including malformed ones. */
export function claimsIn(headers: Readonly<Record<string, unknown>>): string[] {
  const claims = headers[HEADER.claims];
  return typeof claims === 'string' ? claims.split(' ').filter(looksLikeClaim) : [];
}

/** Returns the references to the payloads that hold a task's files, including malformed ones. */
export const fileClaimsOf = ({ agent_swarm_files: files }: TaskBody): readonly string[] =>
  files?.claims ?? [];

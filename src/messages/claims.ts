import { randomUUID } from 'node:crypto';

import { ValidationError } from '../core/errors';
import { truncate } from '../core/text';
import type { Reference } from '../domain/reference';
import { CLAIM_PREFIX, HEADER } from '../domain/names';

const CLAIM = /^claim:([0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12})$/;

/** A random name: `claim:<uuid>`. */
export function newClaim(): string {
  return `${CLAIM_PREFIX}${randomUUID()}`;
}

/** Whether a `ref` begins like the name of a stored payload. The rest may still be malformed. */
export function looksLikeClaim(ref: string): boolean {
  return ref.startsWith(CLAIM_PREFIX);
}

/** Whether a name is well formed. The payload need not exist. */
export function isClaim(name: string): boolean {
  return CLAIM.test(name);
}

/** The UUID of a claim. @throws ValidationError when the claim is malformed */
export function claimId(claim: string): string {
  const [, id] = CLAIM.exec(claim) ?? [];
  if (id !== undefined) return id;
  throw new ValidationError(
    'Claim',
    `${JSON.stringify(truncate(claim, 80))} is not a valid payload claim`,
    'Use the claim that Payload: Store returned, unchanged. The format is "claim:" followed by a lowercase UUID.',
  );
}

/** The claims that a body names, well formed or not. */
export function claimsNamed({
  ref,
  data_claim: data,
}: Pick<Reference, 'ref' | 'data_claim'>): string[] {
  return [ref, data].filter((one): one is string => typeof one === 'string' && looksLikeClaim(one));
}

/** The claims that the headers allow a task to load, well formed or not. */
export function claimsIn(headers: Readonly<Record<string, unknown>>): string[] {
  const claims = headers[HEADER.claims];
  return typeof claims === 'string' ? claims.split(' ').filter(looksLikeClaim) : [];
}

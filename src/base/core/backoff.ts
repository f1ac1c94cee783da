export interface AgeBackoff {
  /** The delay is this fraction of the age. */
  readonly share: number;
  readonly minMs: number;
  readonly maxMs: number;
}

/** Returns the delay until the next poll or attempt, in whole ms. It grows with the time already waited. */
export function backoffByAge(ageMs: number, { share, minMs, maxMs }: AgeBackoff): number {
  return Math.round(Math.min(Math.max(ageMs * share, minMs), maxMs));
}

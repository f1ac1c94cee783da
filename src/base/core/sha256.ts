import { createHash, hash } from 'node:crypto';

import { mapYielding } from './yielding';

export function sha256(text: string | Buffer): string {
  return hash('sha256', text, 'hex');
}

/** Equals `sha256(JSON.stringify(items))`, but neither builds that text nor blocks the event loop. */
export async function sha256OfList(items: readonly object[]): Promise<string> {
  const digest = createHash('sha256').update('[');
  await mapYielding(items, (item, at) => digest.update((at > 0 ? ',' : '') + JSON.stringify(item)));
  return digest.update(']').digest('hex');
}

import { decodeToken, encodeToken } from '../../src/messages/signature';
import type { World } from './world';

/**
 * Returns the status URL that a task would have if it had been sent `ms` earlier. Moving the clock instead would not
 * work, because the server follows the clock of Redis.
 */
export async function sentEarlier(world: World, url: string, ms: number): Promise<string> {
  const [base = '', token = ''] = url.split('/tasks/');
  const parts = decodeToken(token.split('.')[0] ?? '') as (string | number)[];
  const earlier = parts.map((part) => (typeof part === 'number' ? part - ms : part));
  return `${base}/tasks/${(await world.signer()).signText(encodeToken(earlier))}`;
}

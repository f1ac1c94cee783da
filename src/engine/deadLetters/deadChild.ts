import { parseMembership } from '../../base/domain/groups';
import type { Delivery } from '../../base/domain/message';
import { HEADER } from '../../base/domain/names';
import { withGrantsAgain } from '../../base/messages/grants';
import type { WithRedis } from '../../base/redis/client';
import { signerOf } from '../../base/redis/signingKeys';
import type { DeadChild } from '../groups/reopen';
import type { DeadLetterSummary } from './deadLetter';

/** Returns a dead letter as a replay sees it: without forged headers, and with the grants that it had as a task. */
export async function trusted(withRedis: WithRedis, given: Delivery): Promise<Delivery> {
  const known = await withRedis((redis) => signerOf(redis).verified(given));
  return { ...known, headers: withGrantsAgain(known.headers) };
}

/**
 * Returns undefined unless the dead letter is that of a child in a group.
 *
 * @param delivery the result of `trusted`
 */
export function deadChildOf(delivery: Delivery, summary: DeadLetterSummary): DeadChild | undefined {
  const child = parseMembership(delivery.headers[HEADER.child]);
  const { id: deadId, reason, message, usage } = summary;
  return child && { child, deadId, failure: { reason, message: message ?? undefined, usage } };
}

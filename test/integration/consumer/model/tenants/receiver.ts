import type { PostResult } from '../../../../../src/callbacks/post';

/* Replaces `post` of `src/callbacks/post`: callbacks reach a simulated receiver. */

export const RECEIVER_URL = 'https://sender.invalid/';

interface Received {
  readonly url: string;
  readonly state: string;
  /** ms since 1970 */
  readonly ended: string;
  readonly isAccepted: boolean;
}

export const received: Received[] = [];

/** The receiver of each task's second sender refuses the first attempt. */
export async function post({ url, body }: { url: string; body: string }): Promise<PostResult> {
  const { state, ended_at } = JSON.parse(body) as { state: string; ended_at: string };
  const isAccepted = !url.endsWith('-1') || received.some((one) => one.url === url);
  received.push({ url, state, ended: String(Date.parse(ended_at)), isAccepted });
  return { kind: 'response', status: isAccepted ? 200 : 500, headers: {} };
}

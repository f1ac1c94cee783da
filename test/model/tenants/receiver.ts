import type { PostResult } from '../../../src/engine/callbacks/post';

/* Mocks `post` from `src/engine/callbacks/post`, so that callbacks go to an in-memory receiver. */

export const RECEIVER_URL = 'https://sender.invalid/';

interface Received {
  readonly url: string;
  readonly state: string;
  /** When the task ended, as Unix time in ms. */
  readonly ended: string;
  readonly isAccepted: boolean;
}

export const received: Received[] = [];

/** Records a callback. To exercise retries, the first request to a task's second callback URL gets a 500 response. */
export async function post({ url, body }: { url: string; body: string }): Promise<PostResult> {
  const { state, ended_at } = JSON.parse(body) as { state: string; ended_at: string };
  const isAccepted = !url.endsWith('-1') || received.some((one) => one.url === url);
  received.push({ url, state, ended: String(Date.parse(ended_at)), isAccepted });
  return { kind: 'response', status: isAccepted ? 200 : 500, headers: {} };
}

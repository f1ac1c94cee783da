import { listenOnLoopback, sendJson, type Loopback } from '../process/loopback';

/*
 * Jest's global set-up owns the shared servers, but cannot know which of them the selected files need. A launcher lets
 * the workers ask for a server, so that an unused server never starts.
 */

/** Returns a function that calls `start` once, and gives every caller that result. */
export function startOnce<T>(start: () => Promise<T>): () => Promise<T> {
  let started: Promise<T> | undefined;
  return () => (started ??= start());
}

/** @param offers for each name, a function that starts the server if necessary and returns its details as plain JSON */
export function startLauncher(offers: Record<string, () => Promise<unknown>>): Promise<Loopback> {
  return listenOnLoopback(async (request, response) => {
    const offer = offers[request.url?.slice(1) ?? ''];
    if (!offer) throw new Error(`The launcher has no server ${request.url}`);
    sendJson(response, 200, await offer());
  });
}

/** Returns the details of a server from the launcher at `url`, once that server has started. */
export async function askLauncher<T>(url: string, name: string): Promise<T> {
  const response = await fetch(`${url}/${name}`);
  if (!response.ok) throw new Error(await response.text());
  return (await response.json()) as T;
}

import { randomInt } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';

import { CONTINUES } from './compile';
import type { Life } from './trial';

const STATUSES = { unavailable: 503, lost_response: 503, busy: 429, error: 409, rejected: 422 };

/**
 * Starts the service that the generated workflows call. It returns each item with the node's name added to its trail. A
 * write and a token also add a random value, like the ID of a new record.
 *
 * @returns its URL
 */
export async function startService(lives: ReadonlyMap<string, Life>): Promise<string> {
  const server = createServer((request, response) => {
    const url = new URL(request.url ?? '', 'http://127.0.0.1');
    const life = lives.get(url.searchParams.get('life') ?? '');
    const reply = life && !life.isOver ? handle(life, url, request.method === 'POST') : undefined;
    if (!reply || life?.isOver) return void response.destroy();
    response.writeHead(reply.status, { 'content-type': 'application/json' });
    response.end(JSON.stringify(reply.body ?? { message: 'Refused' }));
  });
  // The server must not close an idle connection just as a client reuses it.
  server.keepAliveTimeout = 0;
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

/** Returns undefined if the caller crashes. */
function handle(
  life: Life,
  { pathname, searchParams }: URL,
  isWrite: boolean,
): { status: number; body?: object } | undefined {
  const { trial } = life;
  const [, kind, node] = pathname.split('/');
  const item = JSON.parse(searchParams.get('item') ?? '') as { n: number; trail: string };
  const trail = `${item.trail} ${node}`;
  const continues = searchParams.has(CONTINUES);
  const fault = trial.reach({ of: 'request', name: trail, isWrite, continues });
  const isRefused = searchParams.has('refusesOdd') && item.n % 2 === 1;
  const takesEffect = !fault || fault === 'crash_after' || fault === 'lost_response';
  const write = isWrite && takesEffect && !isRefused ? trial.write(trail) : undefined;
  if (write && fault) write.mayRepeat = true;
  if (fault === 'crash_before' || fault === 'crash_after') {
    // HTTP Request has all its items in flight together.
    return void life.crash(kind === 'post' ? trial.writesOfRun : []);
  }
  if (fault || isRefused) return { status: STATUSES[fault ?? 'error'] };
  const random = kind === 'get' ? '' : `~${randomInt(2 ** 40)}`;
  return { status: 200, body: { n: item.n, trail: trail + random } };
}

import { type Server, startServer } from '../../src/server/server';
import type { World } from './world';

/** The response to a request with tasks. */
export interface Answer {
  readonly status: number;
  readonly status_url: string;
  readonly tasks: readonly Omit<Answer, 'status' | 'tasks'>[];
  readonly warnings?: readonly string[];
}

export const apiKeyOf = (client: string): string => `the-api-key-of-the-client-${client}`;

/** Sends a request with tasks as an API client. A string is sent as it is. */
export async function postAs(url: string, client: string, body: unknown): Promise<Answer> {
  const response = await fetch(url, {
    method: 'POST',
    headers: { authorization: `Bearer ${apiKeyOf(client)}` },
    body: typeof body === 'string' ? body : JSON.stringify(body),
  });
  return { status: response.status, ...((await response.json()) as Omit<Answer, 'status'>) };
}

/**
 * Gives each test of a file a function that starts the HTTP server for the queues `work` and `strict`. It takes the
 * clients of the intake file without their keys.
 */
export function apiForEachTest(world: World) {
  const servers: Server[] = [];
  afterEach(() => Promise.all(servers.splice(0).map((server) => server.close())));
  return async (clients: Record<string, object>) => {
    const names = Object.keys(clients);
    const server = await startServer({
      broker: world.broker,
      redis: world.redis,
      intake: {
        queues: { work: {}, strict: { strict: true } },
        clients: Object.fromEntries(
          names.map((key_env) => [key_env, { key_env, ...clients[key_env] }]),
        ),
      },
      env: Object.fromEntries(names.map((name) => [name, apiKeyOf(name)])),
      listen: { host: '127.0.0.1', port: 0 },
      log: () => undefined,
    });
    servers.push(server);
    const post = (client: string, body: unknown, queue = 'work') =>
      postAs(`${server.url}/tasks/${queue}`, client, body);
    return { url: server.url, post };
  };
}

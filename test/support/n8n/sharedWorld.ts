import { randomBytes } from 'node:crypto';

import { startN8n, type N8nHost, type RunningN8n } from './n8n';
import { n8nApi, type N8nApi } from './n8nApi';
import { signedIn } from './n8nHttp';
import { logFromNow } from '../process/logFile';
import { startOwning, type Resources } from '../process/owned';
import { deleteVhost, newVhost } from '../servers/rabbitMqNode';
import { CHEAP_ISOLATES, shared, type SharedMode } from './sharedN8n';
import {
  createWorld,
  type Place,
  REPOSITORY,
  type SwarmWorld,
  type SwarmWorldOptions,
} from './swarmWorld';
import type { WitnessOptions } from '../mocks/witness';

/**
 * Creates a test fixture on the shared n8n, with its own credentials, vhost and key prefix. Stopping the fixture
 * unpublishes its workflows. Tests that kill or reconfigure n8n must start their own n8n instead.
 */
export function joinSwarmWorld(mode: SharedMode, witness?: WitnessOptions): Promise<SwarmWorld> {
  return startOwning(async (resources) => {
    const { url, cookie, logFile } = await shared(mode);
    const api = n8nApi(signedIn(url, cookie));
    const n8n = { url, api, logs: logFromNow(logFile) };
    const world = await place(resources, n8n, witness);
    resources.onStop(() => unpublish(api, world.keys.prefix));
    return world;
  });
}

export type OwnN8nOptions = SwarmWorldOptions & Pick<Place, 'lacksInternals'>;
export type OwnN8n = SwarmWorld & { readonly n8n: N8nHost };

/**
 * Starts a dedicated n8n that tests may kill. It uses the shared RabbitMQ and Redis, which tests must leave running.
 */
export function startOwnN8n({
  witness,
  lacksInternals,
  ...options
}: OwnN8nOptions): Promise<OwnN8n> {
  return startOwning(async (resources) => {
    const env = { ...CHEAP_ISOLATES, ...options.env };
    const n8n = await resources.own(startN8n({ packDist: REPOSITORY, ...options, env }));
    const world = await place(resources, n8n, witness, lacksInternals);
    // Stop n8n before the vhost is deleted, because its triggers are still consuming from that vhost.
    resources.onStop(() => n8n.stop());
    return { ...world, n8n };
  });
}

async function place(
  resources: Resources,
  n8n: RunningN8n,
  witness?: WitnessOptions,
  lacksInternals?: boolean,
) {
  const { broker, redisServer } = await shared('servers');
  const prefix = `e2e-${randomBytes(4).toString('hex')}`;
  const vhostUrl = await newVhost(broker, prefix);
  resources.onStop(() => deleteVhost(broker, vhostUrl));
  const servers = { broker: { node: broker, port: broker.port }, redisServer };
  return await createWorld(resources, {
    n8n,
    ...servers,
    vhostUrl,
    prefix,
    witness,
    lacksInternals,
    name: ` ${prefix}`,
  });
}

/** Dozens of concurrent requests would block n8n's database for the other test files. */
const UNPUBLISHED_AT_ONCE = 4;

/** Unpublishes every active workflow that uses a credential with `name` in its name. */
async function unpublish(api: N8nApi, name: string): Promise<void> {
  const { data } = await api.publicApi<{ data: { id: string; nodes: unknown }[] }>(
    'GET',
    '/workflows?active=true&limit=250',
  );
  const own = data.filter(({ nodes }) => JSON.stringify(nodes).includes(name));
  while (own.length > 0) {
    await Promise.all(own.splice(0, UNPUBLISHED_AT_ONCE).map(({ id }) => api.deactivate(id)));
  }
}

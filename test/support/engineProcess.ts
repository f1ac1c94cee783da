import { join } from 'node:path';

import type { IDataObject } from 'n8n-workflow';

import { credentialForms } from './credentials';
import type { Ran, Task } from './engine';
import { startForked, WITH_TYPESCRIPT } from './forked';
import { node24 } from './programs';
import { redisForm } from './redisAddress';
import { newWorld, type World } from './world';

export interface EngineProcess {
  /** Uses the credentials given at the start, unless the task has its own. */
  run(task: Omit<Task, 'credentials'> & Partial<Pick<Task, 'credentials'>>): Promise<Ran>;
  stop(): Promise<void>;
}

/** Starts the execution engine of n8n with the built pack in a separate process, with the Node that n8n needs. */
export async function startEngineProcess(
  credentials: Record<string, IDataObject>,
): Promise<EngineProcess> {
  const { ask, stop } = await startForked<Task, Ran>(join(__dirname, 'engineHost.ts'), [], {
    execPath: node24(),
    execArgv: WITH_TYPESCRIPT,
    serialization: 'advanced',
    // With NODE_ENV=test it would load the pack in another way than n8n does.
    env: { ...process.env, NODE_ENV: 'production' },
  });
  return { run: (task) => ask({ credentials, ...task }), stop };
}

/**
 * The same for all tests of a file, with a world whose servers it uses.
 *
 * @returns objects whose content is there before the first test; `broker` is the credential for RabbitMQ
 */
export function engineWorld() {
  const [world, n8n, broker] = [{} as World, {} as EngineProcess, {} as IDataObject];
  beforeAll(async () => {
    const { broker: at, redis } = Object.assign(world, await newWorld());
    const hosts = at.hosts.map(({ host, port }) => `${host}:${port}`).join(', ');
    Object.assign(broker, { hosts, vhost: at.vhost });
    const credentials = credentialForms(redisForm(redis), broker);
    Object.assign(n8n, await startEngineProcess(credentials));
  });
  afterAll(async () => {
    await n8n.stop?.();
    await world.end?.();
  });
  return { world, n8n, broker };
}

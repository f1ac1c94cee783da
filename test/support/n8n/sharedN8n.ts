import { startN8n, type N8nOptions } from './n8n';
import { startOwning } from '../process/owned';
import { askLauncher, startLauncher, startOnce } from '../servers/launcher';
import { startPostgres, type Postgres } from '../servers/postgres';
import { startRabbitMq } from '../servers/rabbitMq';
import { RARE_STATISTICS } from '../servers/rabbitMqHome';
import type { RabbitMqNode } from '../servers/rabbitMqNode';
import { startRedis } from '../servers/redis';
import { REPOSITORY } from './swarmWorld';

/** `single`: one process with SQLite. `queue`: a main process and two workers, with PostgreSQL. */
export type SharedMode = 'single' | 'queue';

/**
 * Connection details, as plain JSON, of the servers that all end-to-end test files share. No test may stop, kill or
 * reconfigure these servers.
 */
export interface Shared {
  /** The shared RabbitMQ and Redis. Tests must use their own vhost and key prefix. */
  readonly servers: {
    readonly broker: RabbitMqNode;
    readonly managementUrl: string;
    readonly redisServer: { readonly host: string; readonly port: number; readonly url: string };
  };
  /** The shared PostgreSQL server. Tests must use their own database. */
  readonly postgres: Pick<Postgres, 'host' | 'port' | 'user' | 'password' | 'database'>;
  /** The URL, owner session and log of a shared n8n that has the package installed. */
  readonly single: { readonly url: string; readonly cookie: string; readonly logFile: string };
  readonly queue: Shared['single'];
}

/** The environment variable that gives Jest workers the launcher's URL. */
const VARIABLE = 'AGENT_SWARM_SHARED';
/**
 * n8n creates a V8 isolate for expressions whenever it runs an execution, reads a credential or publishes a workflow.
 * With these settings, it does so only if there is an expression to evaluate, and compiles the isolates' runtime once.
 * The demo, the chaos test, the Compose test and the benchmarks keep n8n's defaults.
 */
export const CHEAP_ISOLATES = {
  N8N_EXPRESSION_ENGINE_LAZY_ACQUIRE: 'true',
  N8N_EXPRESSION_ENGINE_COMPILE_CACHE: 'true',
};
/**
 * Makes Bull, n8n's job queue, keep completed jobs. By default, a job can complete and be deleted before a busy main
 * process starts waiting for the result. n8n then treats the execution as running forever, and its public API does not
 * list the execution. The task still ends, but a test that polls the API or awaits a webhook's response would time out.
 */
export const KEEP_COMPLETED_JOBS = { N8N_EXECUTIONS_QUEUE_KEEP_LAST_COMPLETED: '1000' };
const ENV = {
  ...CHEAP_ISOLATES,
  EXECUTIONS_DATA_SAVE_ON_SUCCESS: 'all',
  EXECUTIONS_DATA_SAVE_MANUAL_EXECUTIONS: 'true',
};

/** Starts the launcher of the shared servers. */
export function offerShared(): Promise<{ stop(): Promise<void> }> {
  return startOwning(async ({ own, stop }) => {
    const servers = startOnce(async () => {
      const [broker, redisServer] = await Promise.all([
        own(startRabbitMq({ management: true, settings: RARE_STATISTICS })),
        own(startRedis()),
      ]);
      const { host, port, url } = redisServer;
      return {
        broker: broker.node,
        managementUrl: broker.managementUrl ?? '',
        redisServer: { host, port, url },
      };
    });
    const postgres = startOnce(() => own(startPostgres()));
    const n8n = async (options: N8nOptions) =>
      await own(startN8n({ packDist: REPOSITORY, env: ENV, ...options }));
    const single = startOnce(async () => {
      // Start RabbitMQ and Redis before n8n, so that they are stopped after it.
      await servers();
      return await n8n({ mode: 'single' });
    });
    const queue = startOnce(async () => {
      const [{ redisServer }, database] = await Promise.all([servers(), postgres()]);
      // Run manual executions on workers, as n8n 3 always does in queue mode.
      const env = { ...ENV, ...KEEP_COMPLETED_JOBS, OFFLOAD_MANUAL_EXECUTIONS_TO_WORKERS: 'true' };
      return await n8n({ mode: 'queue', workers: 2, env, redisServer, postgres: database });
    });
    const session = async (host: ReturnType<typeof n8n>) => {
      const { url, api, logFile } = await host;
      return { url, cookie: api.cookie, logFile };
    };
    const offers: { [Name in keyof Shared]: () => Promise<Shared[Name]> } = {
      servers,
      postgres,
      single: () => session(single()),
      queue: () => session(queue()),
    };
    const { url } = await own(startLauncher(offers));
    process.env[VARIABLE] = url;
    return { stop };
  });
}

/** Returns the details of a shared server, starting it first if necessary. */
export async function shared<Name extends keyof Shared>(name: Name): Promise<Shared[Name]> {
  const url = process.env[VARIABLE];
  if (!url) throw new Error('End-to-end tests run as a Jest project: npm run test:e2e.');
  return await askLauncher(url, name);
}

import { randomBytes } from 'node:crypto';
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { signInToN8n, type N8nApi } from './n8nApi';
import { prepareN8nProcess, type N8nProcess } from './n8nProcess';
import { startOwning, type Resources } from './owned';
import { startPostgres, type Postgres } from './postgres';
import { startRedis, type RedisServer } from './redis';
import { temporaryFolder } from './temporaryFolder';

export interface N8nOptions {
  /** `single`: one main with SQLite. `queue`: a main and workers with PostgreSQL and Bull on Redis. */
  mode: 'single' | 'queue';
  /** Number of workers in queue mode; 1 by default. */
  workers?: number;
  /** Further workers, which only `restart` starts; none by default. */
  spareWorkers?: number;
  /**
   * The folder of the pack, with package.json, dist and installed dependencies. Without it n8n starts without the pack.
   */
  packDist?: string | undefined;
  /** Data folder of n8n; by default a temporary folder that `stop` removes. */
  userFolder?: string;
  /** Further environment variables for every process. */
  env?: Readonly<Record<string, string>>;
  /**
   * Without the editor and without the task runner that Code nodes need. It starts with two thirds of the CPU time.
   */
  headless?: boolean;
  /** Redis for Bull; a new one by default. */
  redisServer?: Pick<RedisServer, 'host' | 'port'>;
  /** PostgreSQL for the database in queue mode; a new one by default. */
  postgres?: Omit<Postgres, 'stop'>;
}

/** A running n8n. */
export interface RunningN8n {
  readonly url: string;
  readonly api: N8nApi;
  /** The last log lines of all its processes. */
  logs(): string | Promise<string>;
}

export interface N8nHost extends RunningN8n {
  /** Its data folder. The pack is below it, in `.n8n/nodes/node_modules`. */
  folderOf(name: string): string;
  pid(name: string): number;
  /** SIGKILL. Resolves when the process has ended. */
  kill(name: string): Promise<void>;
  /** SIGTERM, like a deployment. Resolves after the shutdown. */
  stopProcess(name: string): Promise<void>;
  /** Starts a process again with the same port and data. Stops it first if it runs. */
  restart(name: string): Promise<void>;
  restartMain(): Promise<void>;
  logs(): string;
  /** Waits until this process has logged the text since its last start. */
  logged(name: string, pattern: RegExp): Promise<string>;
  stop(): Promise<void>;
}

/** A real n8n with the pack, signed in as its owner. */
export function startN8n(options: N8nOptions): Promise<N8nHost> {
  return startOwning((resources) => start(options, resources));
}

async function queueEnvironment(options: N8nOptions, { own }: Resources) {
  const [redisServer, postgres] = await Promise.all([
    options.redisServer ?? own(startRedis()),
    options.postgres ?? own(startPostgres()),
  ]);
  return {
    EXECUTIONS_MODE: 'queue',
    QUEUE_BULL_REDIS_HOST: redisServer.host,
    QUEUE_BULL_REDIS_PORT: String(redisServer.port),
    DB_TYPE: 'postgresdb',
    DB_POSTGRESDB_HOST: postgres.host,
    DB_POSTGRESDB_PORT: String(postgres.port),
    DB_POSTGRESDB_USER: postgres.user,
    DB_POSTGRESDB_PASSWORD: postgres.password,
    DB_POSTGRESDB_DATABASE: postgres.database,
    N8N_ENCRYPTION_KEY: randomBytes(24).toString('hex'),
  };
}

async function start(options: N8nOptions, resources: Resources): Promise<N8nHost> {
  let { userFolder } = options;
  if (!userFolder) {
    const folder = await temporaryFolder('n8n');
    resources.onStop(() => folder.remove());
    userFolder = folder.path;
  }
  const queue = options.mode === 'queue' ? await queueEnvironment(options, resources) : {};
  const { workers = 1, spareWorkers = 0 } = options;
  const length = options.mode === 'queue' ? workers + spareWorkers : 0;
  const all = ['main', ...Array.from({ length }, (_, index) => `worker${index}`)];
  const names = all.slice(0, 1 + workers);

  const processes = new Map<string, N8nProcess>();
  for (const name of all) {
    // Separate folders, because processes in one folder would read each other's crash journals.
    const own = join(userFolder, name);
    await mkdir(own, { recursive: true });
    const env = { ...queue, ...options.env };
    const { packDist, headless } = options;
    processes.set(
      name,
      await prepareN8nProcess({ name, userFolder: own, packDist, env, headless }),
    );
  }
  const named = (name: string) => {
    const found = processes.get(name);
    if (!found) throw new Error(`No n8n process ${name}; there are ${names.join(', ')}`);
    return found;
  };
  const started = new Set<string>();
  const launch = async (name: string) => {
    await named(name).start();
    started.add(name);
    const { stop } = named(name).child();
    resources.onStop(() => stop());
  };
  // The main process first, because it migrates the database. The workers would otherwise time out.
  await launch('main');
  await Promise.all(names.slice(1).map(launch));

  const url = `http://127.0.0.1:${named('main').port}`;
  const restart = async (name: string) => {
    if (started.has(name)) await named(name).child().stop();
    await launch(name);
  };
  return {
    url,
    api: await signInToN8n(url),
    folderOf: (name) => named(name).userFolder,
    pid: (name) => named(name).child().pid,
    async kill(name) {
      await named(name).child().killHard();
    },
    async stopProcess(name) {
      await named(name).child().stop(40_000);
    },
    restart,
    restartMain: () => restart('main'),
    logs: () => [...started].map((name) => `--- ${name}\n${named(name).child().log()}`).join('\n'),
    logged: (name, pattern) => named(name).child().waitForLine(pattern, 60_000),
    stop: () => resources.stop(),
  };
}

import { type Environment, n8nSetting } from '../access/environment';
import { type ReportContext, reportMissing } from '../access/report';
import { n8nService } from '../access/services';

/** How many executions n8n runs at once in this process. */
export interface ConcurrencyLimit {
  /**
   * The kind of process. A worker's limit applies to all of its jobs; in regular mode, the limit applies only to
   * trigger, webhook and chat executions.
   */
  readonly of: 'worker' | 'regular mode';
  readonly slots: number;
  /** The name of the environment variable or CLI flag that sets the limit. */
  readonly setting: string;
}

const VARIABLE = 'N8N_CONCURRENCY_PRODUCTION_LIMIT';
const DEFAULT_WORKER_SLOTS = 10;

/** @returns undefined when this process has no limit */
export function concurrencyLimit(
  args: readonly string[] = process.argv.slice(2),
  env: Environment = process.env,
): ConcurrencyLimit | undefined {
  const slots = Number(n8nSetting(VARIABLE, env));
  if (args[0] !== 'worker') {
    const isLimited = slots > 0 && n8nSetting('EXECUTIONS_MODE', env) !== 'queue';
    return isLimited ? { of: 'regular mode', slots, setting: VARIABLE } : undefined;
  }
  // The environment variable takes precedence over the `--concurrency` flag.
  if (slots > 0) return { of: 'worker', slots, setting: VARIABLE };
  const flag = /--concurrency[= ](\d+)/.exec(args.join(' '))?.[1];
  return { of: 'worker', slots: Number(flag ?? DEFAULT_WORKER_SLOTS), setting: '--concurrency' };
}

/** The Bull queue from which a worker takes its jobs. */
interface JobQueue {
  readonly client?: { readonly options?: { readonly db?: number } };
  /**
   * Lists the connected workers using Redis `CLIENT LIST`, so the result includes workers on other logical databases.
   */
  getWorkers?(): Promise<readonly { readonly db?: string }[] | undefined>;
}

/**
 * Counts the workers that share this worker's job queue, including itself. Returns undefined if the count cannot be
 * read from n8n's Redis.
 */
export async function countWorkers(context: ReportContext): Promise<number | undefined> {
  const scaling = n8nService<Record<'defaultQueue' | 'queue', JobQueue>>('ScalingService');
  const queue = scaling?.defaultQueue ?? scaling?.queue;
  if (!queue?.getWorkers) {
    reportMissing(context, 'worker_count');
    return undefined;
  }
  const database = String(queue.client?.options?.db ?? 0);
  const clients = await queue.getWorkers().catch(() => undefined);
  return clients?.filter(({ db = database }) => db === database).length || undefined;
}

/** How long `countSlots` reuses the number of workers, in ms. Counting them makes n8n's Redis list all its clients. */
const WORKERS_AGE_MS = 10_000;
let counted: { readonly at: number; readonly workers: Promise<number | undefined> } | undefined;

/** Returns the number of slots in the installation, assuming that all workers have the concurrency of this process. */
export async function countSlots(context: ReportContext, limit: ConcurrencyLimit): Promise<number> {
  if (limit.of !== 'worker') return limit.slots;
  if (!counted || performance.now() - counted.at >= WORKERS_AGE_MS) {
    counted = { at: performance.now(), workers: countWorkers(context) };
  }
  return limit.slots * ((await counted.workers) ?? 1);
}

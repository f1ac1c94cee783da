import { readFileSync } from 'node:fs';
import { basename, join } from 'node:path';

import type { ServiceMemory } from '../../../bench/server/memory';
import { version } from '../../../package.json';
import { listFolder } from '../../../test/support/data/repositoryFiles';

type Figures<Name extends string> = Record<Name, number>;

/** The result of one benchmark, written by `npm run figures`. */
interface Measured<Result> {
  readonly release: string;
  readonly date: string;
  readonly machine: string;
  readonly servers: string;
  readonly command: string;
  readonly result: Result;
}

type ByWorkerCount = Record<1 | 2 | 4, Figures<'tasks_per_second'>>;

export type Rival = 'loop' | 'agent_batches' | 'tuned_batches' | 'sub_workflows';

type ListRun = Figures<
  | 'rows_done'
  | 'wrong_answers'
  | 'seconds'
  | 'mails_repeated'
  | 'paid_vs_needed'
  | 'rate_limited'
  | 'manual_steps'
> & { sampled_rows?: number };

export interface ListResult extends Record<'ours' | Rival, ListRun> {
  settings: Figures<'rows' | 'rpm' | 'latency_ms' | 'sigma' | 'rounds'> & {
    tuning: Record<'tuned_batches' | 'sub_workflows', Figures<'size'>>;
  };
  ratios: Figures<`vs_${Rival}`>;
  misses: string[];
}

type Repeats = Figures<'effects_twice' | 'llm_calls_twice'>;

interface Chaos extends Repeats, Figures<'tasks' | 'lost' | 'unsettled' | 'dead' | 'unexplained'> {
  settings: Figures<
    | 'prefetch'
    | 'batch'
    | 'run_limit_s'
    | 'lease_s'
    | 'frozenMs'
    | 'brokerDownMs'
    | 'halfOpenMs'
    | 'alarmMs'
  >;
  /** Seconds from the end of each fault to the next execution; null if none started within the time limit. */
  resume_s: Record<string, number | null>;
  faults: Record<string, Repeats>;
}

type OneBacklog = Figures<'tasks' | 'other_vs_alone' | 'sidelined_seconds'>;
type ManyBacklogs = Figures<'tenants' | 'tenants_in_order'>;

interface MeteredShape {
  name: string;
  budget: { stopped: boolean };
  retry: { paid_again: number };
}

interface Metering {
  settings: { n8n: string };
  requests: Figures<'answered' | 'counted'>;
  shapes: MeteredShape[];
  cpu: {
    added_share: number;
    confidence_interval: [number, number];
    ms_per_execution: Figures<'metered' | 'baseline'>;
    settings: { executions_per_side: number };
    misses: string[];
  };
  rate_limit: Figures<'tasks' | 'rejected_share' | 'limit_used' | 'seconds'> & {
    least_seconds: number;
    settings: Figures<'requests_per_minute' | 'latency_ms' | 'prefetch'>;
  };
  misses: string[];
}

interface EngineRates {
  engine_redis_bytes_per_task: number;
  rates: Figures<'engine' | 'amqplib' | 'bullmq'>;
  settings: Figures<'messages' | 'rounds' | 'prefetch' | 'data_bytes'>;
}

export interface Results {
  host: {
    rates: Figures<'builtin' | 'batch1' | 'batch25' | 'batch100'>;
    settings: Figures<'prefetch' | 'rounds'>;
  };
  agents: Record<'rates' | 'cpu_ms', Figures<'builtin' | 'batch25'>> & {
    settings: Figures<'prefetch' | 'failing'> & { tasks: Figures<'builtin' | 'batch25'> };
  };
  engine: EngineRates;
  engineData: EngineRates;
  webhook: {
    latencies: Record<'empty' | 'dispatch' | 'builtin', Figures<'p50_ms'>>;
    settings: Figures<'rate'>;
  };
  chaos: Chaos & {
    tenants: Repeats & Figures<'tenants' | 'tasks' | 'over_parallel_limit' | 'over_minute_limit'>;
    conversations: Repeats & Figures<'messages' | 'overlapping' | 'out_of_order'>;
    callbacks: Figures<
      'recipients' | 'repeated' | 'lost_with_redis' | 'result_lost_with_redis' | 'wrong'
    >;
  };
  chaosBuiltin: Chaos;
  intake: Figures<'per_second' | 'builtin_per_second' | 'lost'> & {
    spike: Figures<'accepted' | 'refused' | 'seconds' | 'peak_memory_mb'>;
  };
  cost: Figures<
    'paid_vs_needed' | 'in_flight' | 'spent_usd' | 'dead_lettered' | 'done_after_replay'
  > &
    Record<
      'overlapping' | 'overlapping_without_maximum',
      Figures<'spend_vs_limit' | 'booked_vs_billed' | 'reports_at_once' | 'done' | 'refused'>
    > & {
      settings: Figures<'tasks' | 'calls_each' | 'limited' | 'agents' | 'overlap_limit_usd'>;
    };
  metering: Metering;
  workers: { light: ByWorkerCount; waiting: ByWorkerCount };
  chats: Figures<'missing' | 'duplicates' | 'chats_in_order'> & {
    settings: Figures<'chats' | 'triggers' | 'debounce' | 'run'>;
    late_ms: Figures<'latest'>;
  };
  tenants: {
    backlog: OneBacklog;
    many_backlogs: ManyBacklogs;
    settings: Figures<'prefetch' | 'messages'>;
    ratios: Figures<'behind'>;
  };
  page: Record<
    `${'tasks_first_50' | 'tasks_filtered' | 'search' | 'swarm_1000' | 'dead_letters_first_50'}_ms`,
    number
  > & {
    settings: Figures<'tasks' | 'letters' | 'rounds'>;
    peak_memory_mb: number;
    redis_bytes_per_letter: Figures<string>;
    misses: string[];
  };
  server: {
    settings: Figures<'rows'>;
    servers: (Figures<'memory_mb' | 'rows_right' | 'seconds'> &
      Record<'idle_mb' | 'peak_mb', ServiceMemory> & { parallel_tasks?: number })[];
    misses: string[];
  };
  list: ListResult;
  listTypical: ListResult;
  listTight: ListResult;
  listInstant: ListResult;
  rows: Figures<'cpu_growth'> & {
    lists: Figures<
      'rows' | 'rows_back' | 'cpu_seconds' | 'longest_stall_ms' | 'peak_memory_mb' | 'redis_mb'
    >[];
    misses: string[];
  };
  files: Record<
    'single' | 'queue',
    Figures<'files' | 'intact' | 'seconds' | 'peak_memory_mb'>[]
  > & { settings: Figures<'size_mb'> };
  budget: {
    settings: Figures<'tasks' | 'covered' | 'prefetch'>;
    held: Figures<'rejected_executions' | 'limit_usd' | 'spent_usd'>;
    released: Figures<'dead_letters' | 'finished_once'>;
  };
  cancel: Figures<'waiting' | 'executions_after' | 'later_task_ms'> & {
    settings: Figures<'prefetch'>;
  };
  stop: Record<
    'cancel' | 'stop_button',
    Figures<'last_request_ms' | 'requests_after' | 'drained_ms'>
  > & {
    settings: Figures<'children' | 'prefetch'>;
  };
}

export type AllMeasured = { readonly [Bench in keyof Results]: Measured<Results[Bench]> };

/** Returns the words that mark a figure of an earlier release, or else an empty string. */
export const onRelease = ({ release }: Measured<unknown>): string =>
  release === version ? '' : ` on release ${release}`;

const FOLDER = join(__dirname, '../../../docs/figures');

export function readMeasured(): AllMeasured {
  const read = (file: string): unknown => JSON.parse(readFileSync(join(FOLDER, file), 'utf8'));
  const entries = listFolder(FOLDER).map((file) => [basename(file, '.json'), read(file)]);
  return Object.fromEntries(entries) as AllMeasured;
}

import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

import type { IDataObject } from 'n8n-workflow';

import type { DeliveryItem } from '../../../src/base/domain/host';
import type { RunEnd } from '../../../src/base/domain/outcome';
import type { LiveToken } from '../../../src/base/domain/task';
import type { RetryFrom } from '../../../src/base/failures/startingPoint';
import { withRedis } from '../../../src/base/redis/client';
import { readToken } from '../../../src/base/redis/deliveryToken';
import { Keys } from '../../../src/base/redis/keys';
import { reportEndAfterWait } from '../../../src/engine/tasks/execution/inPlaceWait';
import { QUEUE, replayed } from '../../support/engine/deadLetters';
import { type RunningConsumer, TestHost, useServers, type World } from '../../support/engine/world';
import { swarmForm } from '../../support/nodes/credentials';
import { type Forked, startForked, WITH_TYPESCRIPT } from '../../support/process/forked';
import { node24 } from '../../support/process/programs';
import { redisForm } from '../../support/servers/redisAddress';
import { until } from '../../support/time/until';
import type { Design } from './blocks';
import { compile, type Workflows } from './compile';
import type { Installation } from './engine';
import type { Command, HostSettings, Reply, StoreFault } from './engineHost';
import type { Fault, Log } from './trial';

/** How one task is disturbed. */
export interface Scenario {
  readonly faults: readonly Fault[];
  /** By default that of the trigger's version, Last Write. */
  readonly retryFrom?: RetryFrom | undefined;
  /** Whether n8n has deleted the executions of the earlier attempts. */
  readonly prunes?: boolean;
  /** Whether a crash kills a worker, which n8n reports as an error, instead of the process with the trigger. */
  readonly isWorker?: boolean;
  readonly suspends?: Installation['suspends'];
  readonly storeFails?: StoreFault;
  /** Changes the compiled workflows. */
  readonly edit?: (workflows: Workflows) => void;
}

/** What has become of a task. */
export interface Ending extends Log {
  readonly record: Readonly<Record<string, string | undefined>>;
  readonly hasJournal: boolean;
  /** How often it was dead-lettered and replayed. */
  readonly replays: number;
}

interface Task {
  readonly id: string;
  readonly scenario: Scenario;
  token?: LiveToken;
  /** What its execution does. With `vanished`, the trigger's process has yet to be replaced. */
  phase: 'idle' | 'running' | 'suspended' | 'vanished';
  /** The IDs of the dead letters that were replayed. */
  readonly replayed: Set<string>;
}

/** No lease expires by itself, so that a busy machine cannot cause a crash. */
const LEASE_SECONDS = 600;
/** More executions at a time would delay Redis's replies beyond the second for which the trigger waits. */
const AT_ONCE = 4;
/** The error with which n8n ends the execution of a killed worker. */
const WORKER_KILLED: RunEnd = {
  kind: 'failed',
  error: {
    name: 'MaxStalledCountError',
    message: 'This execution failed to be processed too many times and will no longer retry.',
  },
};

/** Runs tasks with the real consumer, RabbitMQ and Redis, and acts as n8n's main process and as the operator. */
export class Simulation {
  private readonly tasks = new Map<string, Task>();
  private readonly lanes = Array.from({ length: AT_ONCE }, (): Promise<unknown> =>
    Promise.resolve(),
  );
  private consumer: RunningConsumer | undefined;
  private sent = 0;
  private executed = 0;
  private failure: Error | undefined;

  constructor(
    private readonly world: World,
    private readonly child: Forked<Command, Reply>,
  ) {}

  /** Runs one task for each scenario, until it is done or has a dead letter that no fault explains. */
  async run({ blocks, items }: Design, scenarios: readonly Scenario[]): Promise<Ending[]> {
    if (this.failure) throw this.failure;
    this.consumer ??= await this.consume();
    const data = { items: Array.from({ length: items }, (_none, n) => ({ n, trail: `item${n}` })) };
    const tasks = scenarios.map((scenario): Task => {
      return { id: `task-${(this.sent += 1)}`, scenario, phase: 'idle', replayed: new Set() };
    });
    for (const task of tasks) {
      const { faults, retryFrom, prunes = false, suspends, storeFails, edit } = task.scenario;
      const workflows = compile(blocks, {
        queue: { __rl: true, mode: 'name', value: QUEUE },
        retries: retryFrom ? { retryFrom } : {},
        options: { timeouts: { values: { leaseDurationSeconds: LEASE_SECONDS } } },
      });
      this.tasks.set(task.id, task);
      edit?.(workflows);
      const disturbances = { faults, prunes, suspends, storeFails };
      await this.child.ask({ kind: 'prepare', task: task.id, workflows, ...disturbances });
      await this.world.plain.publish(QUEUE, { task_id: task.id, intent: 'model', data });
    }
    await this.complete(tasks).catch((cause: unknown) => {
      // Later runs would meet these tasks, so they fail too, and fast-check's counterexample is not the cause.
      const open = tasks.filter(({ phase }) => phase !== 'idle');
      const shown = JSON.stringify({ items, blocks, open: open.slice(0, AT_ONCE) });
      throw (this.failure = new Error(`The simulation has broken down: ${shown}`, { cause }));
    });
    return await Promise.all(tasks.map((task) => this.finish(task)));
  }

  private async complete(tasks: readonly Task[]): Promise<void> {
    const done = new Set<Task>();
    for (;;) {
      // The time limit applies to each execution, because a busy machine can take long for all of them.
      const { executed } = this;
      const { dead } = await until<{ dead?: [Task, string][] }>(
        'A rest of all tasks',
        async () => (await this.findRest(tasks, done)) ?? (this.executed > executed && {}),
      );
      if (!dead) continue;
      const vanished = tasks.filter(({ phase }) => phase === 'vanished');
      const isDue = ([task, id]: [Task, string]) =>
        !task.replayed.has(id) &&
        task.replayed.size < task.scenario.faults.filter(({ kind }) => kind === 'rejected').length;
      if (vanished.length > 0) await this.replaceProcess(vanished);
      else if (dead.some(isDue)) await this.replay(dead.filter(isDue));
      else return;
    }
  }

  /** Resumes the tasks that wait. Once none can go on by itself, returns those with a new dead letter, and its ID. */
  private async findRest(tasks: readonly Task[], done: Set<Task>) {
    if (this.failure) throw this.failure;
    const dead: [Task, string][] = [];
    const isAtRest = async (task: Task): Promise<boolean> => {
      if (done.has(task) || task.phase === 'vanished') return true;
      if (!task.token || task.phase === 'running') return false;
      const { state, dead_id: id = '', published } = await this.readRecord(task);
      if (state === 'waiting' && task.phase === 'suspended') this.watch(this.resume(task));
      const isDead = state === 'dead_lettered' && published === '1' && !task.replayed.has(id);
      if (isDead) dead.push([task, id]);
      if (state === 'done') done.add(task);
      return isDead || state === 'done';
    };
    const rests = await Promise.all(tasks.map(isAtRest));
    // A trial execution that has vanished keeps the circuit breaker open, and with it the other tasks.
    const isBlocked =
      this.consumer?.happened.findLast(({ name }) => name.startsWith('outage_'))?.name ===
        'outage_began' &&
      tasks.some(({ phase }) => phase === 'vanished') &&
      tasks.every(({ phase }) => phase !== 'running');
    return isBlocked || rests.every(Boolean) ? { dead } : undefined;
  }

  /** Ends the trigger without ending its runs, and lets their leases expire. */
  private async replaceProcess(vanished: readonly Task[]): Promise<void> {
    await this.consumer?.close();
    for (const task of vanished) {
      await this.world.keys.client.hset(this.keyOf(task, 'task'), 'lease_until', 1);
      task.phase = 'idle';
    }
    this.consumer = await this.consume();
  }

  private async replay(dead: readonly [Task, string][]): Promise<void> {
    for (const [task, id] of dead) task.replayed.add(id);
    const result = await replayed(this.world, { filter: { ids: dead.map(([, id]) => id) } });
    expect(result).toMatchObject({ replayed: dead.length });
  }

  private consume(): Promise<RunningConsumer> {
    const host = new TestHost(([item]) => {
      const index = host.runs.length;
      this.watch(this.start(item as DeliveryItem).then((end) => end && host.runs[index]?.end(end)));
      return undefined;
    });
    const options = {
      ...{ queue: QUEUE, prefetch: 1000, leaseMs: LEASE_SECONDS * 1000, drainMs: 0 },
      retry: { baseMs: 0, attempts: 10 },
    };
    const reports = { reportsOutputs: true, reportsStarts: true };
    return this.world.consume(options, Object.assign(host, reports));
  }

  /** Returns what the trigger learns of the execution. */
  private async start(item: DeliveryItem): Promise<RunEnd | undefined> {
    const task = this.tasks.get(item.task_id) as Task;
    task.token = readToken(item.swarm.delivery) as LiveToken;
    const json = { ...item, swarm: { ...item.swarm } } as unknown as IDataObject;
    const end = await this.execute(task, { kind: 'start', task: task.id, item: json });
    if (end !== 'crashed') return end;
    if (task.scenario.isWorker) return WORKER_KILLED;
    task.phase = 'vanished';
    return undefined;
  }

  private async resume(task: Task): Promise<void> {
    const token = task.token as LiveToken;
    const reply = await this.execute(task, { kind: 'resume', task: task.id });
    const end = reply === 'crashed' ? WORKER_KILLED : reply;
    if (end.kind === 'waiting') return;
    // A resumed execution reports its own end, unless it has crashed or has run no node. The trigger would then read
    // the end from n8n's database, but only after several seconds.
    const { state, fence, outcome } = await this.readRecord(task);
    if (state === 'waiting' && Number(fence) === token.fence && !outcome)
      await withRedis(this.world.redis, (redis) => reportEndAfterWait(redis, token, end, 1));
  }

  private async execute(task: Task, command: Command): Promise<RunEnd | 'crashed'> {
    task.phase = 'running';
    const { token } = task;
    const running = (this.lanes.shift() as Promise<unknown>).then(() => this.child.ask(command));
    this.lanes.push(running);
    const end = (await running) as RunEnd | 'crashed';
    this.executed += 1;
    // An execution reports its end to Redis first, so the next attempt may have started by now.
    if (task.token === token)
      task.phase = end !== 'crashed' && end.kind === 'waiting' ? 'suspended' : 'idle';
    return end;
  }

  private async finish(task: Task): Promise<Ending> {
    const log = (await this.child.ask({ kind: 'finish', task: task.id })) as Log;
    const hasJournal = (await this.world.keys.client.exists(this.keyOf(task, 'steps'))) === 1;
    this.tasks.delete(task.id);
    return { ...log, hasJournal, record: await this.readRecord(task), replays: task.replayed.size };
  }

  private watch(work: Promise<unknown>): void {
    work.catch((error: unknown) => (this.failure ??= error as Error));
  }

  private keyOf({ token }: Task, kind: 'task' | 'steps'): string {
    const { queueId, key } = token as LiveToken;
    return new Keys(this.world.redis.prefix)[kind](queueId, key);
  }

  private readRecord(task: Task): Promise<Ending['record']> {
    return this.world.keys.hash(this.keyOf(task, 'task'));
  }
}

/**
 * Gives the tests of a file one simulation. Its nodes are stand-ins, unless `AGENT_SWARM_N8N` names the folder of an
 * installed n8n.
 */
export function useSimulation(): () => Simulation {
  let child: Forked<Command, Reply> | undefined;
  let simulation: Simulation;
  let userFolder: string;
  afterAll(async () => {
    await child?.stop();
    rmSync(userFolder, { recursive: true, force: true });
  });
  const world = useServers({ per: 'file' });
  beforeAll(async () => {
    userFolder = mkdtempSync(join(tmpdir(), 'agent-swarm-steps-'));
    const settings: HostSettings = {
      credential: swarmForm(redisForm(world.redis)),
      n8n: process.env.AGENT_SWARM_N8N || undefined,
    };
    child = await startForked(join(__dirname, 'engineHost.ts'), settings, {
      execPath: node24(),
      execArgv: WITH_TYPESCRIPT,
      env: {
        ...process.env,
        // With NODE_ENV=test, n8n-core would load the package differently than in production.
        NODE_ENV: 'production',
        N8N_USER_FOLDER: userFolder,
        N8N_LOG_LEVEL: 'silent',
        N8N_DEFAULT_BINARY_DATA_MODE: 'filesystem',
        // The package follows a task into other executions only if it knows that n8n announces them.
        N8N_VERSION: '3.8.3',
      },
    });
    simulation = new Simulation(world, child);
  });
  return () => simulation;
}

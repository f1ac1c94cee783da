import { randomUUID } from 'node:crypto';

import { UnavailableError } from '../../../src/base/core/errors';
import { HOUR_MS } from '../../../src/base/core/time';
import type { CheckingPublisher } from '../../../src/base/rabbitmq/bulkPublishing';
import type { RedisClient } from '../../../src/base/redis/client';
import { readTask } from '../../../src/base/redis/taskRecord';
import { takeGroup } from '../../../src/engine/groups/continuation';
import { fanOut, foreseeGroup } from '../../../src/engine/groups/fanOut';
import { type ChildReport, getChildren, getGroup } from '../../../src/engine/groups/get';
import {
  continueList,
  type OwnerState,
  withdrawResults,
} from '../../../src/engine/reruns/continueList';
import { recordOutput, recordRunEnd } from '../../../src/engine/reruns/runEnd';
import { abandonGroups } from '../../../src/engine/tasks/cancel/cancelSwarm';
import { beginExecutionScript } from '../../../src/engine/tasks/execution/runningExecution';
import { reportExecutionEnd } from '../../../src/engine/tasks/outcomes/reportOutcome';
import { outputOf } from '../../support/engine/outputs';
import { QUEUE } from '../shared/simulatedBroker';
import { settled, type SimulatedProcess } from '../shared/simulatedProcess';
import { publishers } from '../shared/simulatedPublishers';
import { makeAllCalls } from '../tasks/completion';
import { LEASE_MS, PAUSE_MS, type SimulatedRun, Simulation } from '../tasks/simulation';
import { Replays } from './replays';

export const DEADLINE_MS = HOUR_MS;

/** The result of a row. `serial` tells apart the results of equal rows. */
interface Answer {
  readonly row: string;
  readonly worker: string;
  readonly serial: string;
}

/** An execution that runs the list. */
export interface Execution {
  readonly id: string;
  readonly rows: readonly string[];
  readonly isScheduled: boolean;
  readonly process: SimulatedProcess;
  /** The version of the worker when it started. */
  readonly worker: string;
  state: OwnerState;
  stage: 'entering' | 'sending' | 'waiting' | 'writing' | 'ended';
  group?: string;
  /** The executions that were live at some time while it entered the list. */
  readonly rivals: Set<Execution>;
  /** The results that were withdrawn before it started, each as `<execution ID> <row>`. */
  readonly withdrawn: ReadonlySet<string>;
  output?: readonly Answer[];
  /** Whether later runs must assume that it has succeeded, because it was deleted without a trace. */
  isInDoubt?: boolean;
}

const answersIn = (children: readonly ChildReport[]): Answer[] =>
  children.flatMap(({ state, result }) => (state === 'done' ? (result as unknown as Answer) : []));

const shareRows = (one: Execution, other: Execution) =>
  one.rows.some((row) => other.rows.includes(row));

/**
 * Simulates the runs of one list. An execution enters the list and sends its rows one server call at a time, in a
 * process that can crash. The simulation checks that a row gets only its own result, of the current worker, that no
 * result reaches two successful executions, a scheduled run, or any run after it was withdrawn, that live runs share no row, and that no
 * finished row is lost.
 */
export class ListSimulation extends Simulation {
  worker = 'version 0';
  readonly executions: Execution[] = [];
  readonly replays = new Replays(this);
  private readonly list = randomUUID();
  private readonly entered: Execution[] = [];
  /** The version of the worker with which each run has begun. */
  private readonly workers = new Map<SimulatedRun, string>();
  private readonly received = new Set<string>();
  private readonly withdrawn = new Set<string>();

  at(...stages: Execution['stage'][]): Execution[] {
    return this.executions.filter(({ stage }) => stages.includes(stage));
  }

  async start(
    rows: readonly string[],
    isScheduled: boolean,
    process: SimulatedProcess,
  ): Promise<Execution> {
    const live = this.executions.filter(({ state }) => state === 'live');
    const execution: Execution = {
      ...{ id: randomUUID(), rows, isScheduled, process, worker: this.worker },
      ...{
        state: 'live',
        stage: 'entering',
        rivals: new Set(live),
        withdrawn: new Set(this.withdrawn),
      },
    };
    for (const other of this.at('entering')) other.rivals.add(execution);
    this.executions.push(execution);
    this.send(execution).catch((error: unknown) => {
      if (!(error instanceof UnavailableError))
        this.invariants.violations.push(String((error as Error).stack));
      Object.assign(execution, { state: 'failed', stage: 'ended' });
    });
    await settled();
    return execution;
  }

  /** Begins a run with Continue Earlier Runs switched off. Its own tasks do not concern the list. */
  async startAnew(rows: readonly string[]): Promise<void> {
    const groups = [await foreseeGroup(this.workOf(randomUUID(), rows, this.redis))];
    await withdrawResults(this.redis, { list: this.list, groups, readState: this.readState });
    for (const { id } of this.at('ended').filter(({ group }) => group))
      for (const row of rows) this.withdrawn.add(`${id} ${row}`);
  }

  private readonly readState = async ({ name }: { name: string }) =>
    this.executions.find((one) => one.id === name)?.state ?? 'gone';

  private workOf(id: string, rows: readonly string[], redis: RedisClient) {
    return {
      count: rows.length,
      request: (at: number) => ({
        to: { kind: 'queue', queue: QUEUE } as const,
        intent: 'model',
        ref: rows[at],
      }),
      withRedis: <T>(operation: (client: RedisClient) => Promise<T>) => operation(redis),
      origin: { name: id },
      place: 'list',
      settings: { deadlineMs: DEADLINE_MS, atDeadline: 'cancel', ifRedisIsFull: 'wait' } as const,
    };
  }

  private async send(execution: Execution): Promise<void> {
    const { id, rows, isScheduled, process } = execution;
    const { redis } = process.ctx;
    const work = this.workOf(id, rows, redis);
    const foreseen = await foreseeGroup(work);
    const start = await continueList(redis, {
      ...{ list: this.list, run: foreseen.group, groups: [foreseen] },
      isNewWork: isScheduled || undefined,
      owner: { name: id, executions: [id], workflowId: 'list' },
      readState: this.readState,
      isCurrent: async (worker) => worker === execution.worker,
    });
    if (start.kind === 'overlap') {
      const rival = [...execution.rivals].find((one) => one.id === start.owner.name);
      expect(rival && shareRows(rival, execution)).toBe(true);
      Object.assign(execution, { state: 'failed', stage: 'ended' });
      return;
    }
    const live = this.at('sending', 'waiting', 'writing');
    expect(live.filter((other) => shareRows(other, execution))).toEqual([]);
    Object.assign(execution, { stage: 'sending', group: foreseen.group });
    for (const { id: earlier } of isScheduled ? this.entered : [])
      for (const row of rows) this.withdrawn.add(`${earlier} ${row}`);
    this.entered.push(execution);
    const publisher = publishers.get(process.name) as CheckingPublisher;
    await fanOut(
      { ...work, publisher },
      { installation: 'model', asked: [], taken: start.taken[0] },
    );
    execution.stage = 'waiting';
  }

  override crash(index: number): void {
    for (const execution of this.at('entering', 'sending'))
      if (execution.process === this.process(index))
        Object.assign(execution, { state: 'failed', stage: 'ended' });
    super.crash(index);
  }

  /** Begins the executions of the tasks that have just started, with the current version of the worker. */
  async beginRuns(): Promise<void> {
    for (const run of this.liveRuns.filter((one) => !this.workers.has(one))) {
      const { token } = run;
      this.workers.set(run, this.worker);
      await beginExecutionScript.run(
        this.redis,
        { tasks: [this.redis.keys.task(token.queueId, token.key)] },
        { leaseMs: LEASE_MS, execution: String(token.fence), worker: this.worker, tokens: [token] },
      );
    }
  }

  async answer(run: SimulatedRun, steps: number): Promise<void> {
    await this.beginRuns();
    const { token } = run;
    const { ref: row } = await readTask(this.redis, token, 'ref');
    const answer = { row, worker: this.workers.get(run), serial: `${token.key} ${token.fence}` };
    const outputs = new Map([[token.key, outputOf(JSON.stringify(answer))]]);
    await reportExecutionEnd(this.redis, token, { kind: 'succeeded', outputs });
    await this.end({ kind: 'succeeded' }, steps, run);
  }

  /** @param isNoticed whether a trigger notices the stop, and cancels the group */
  async stop(execution: Execution, isNoticed: boolean): Promise<void> {
    Object.assign(execution, { state: 'failed', stage: 'ended' });
    if (isNoticed) await abandonGroups(this.redis, [String(execution.group)], { stop: true });
  }

  /** Resumes a waiting execution, if its group has closed. */
  async collect(execution: Execution): Promise<void> {
    const { redis, list } = this;
    const group = String(execution.group);
    const plan = await takeGroup(redis, group, { execution: execution.id, node: 'list' });
    if (!plan) return;
    expect(plan.isAbandoned).toBeUndefined();
    const children = await getChildren(redis, group, 0, 10);
    const done = children.filter(({ state }) => state === 'done');
    const output = answersIn(children);
    expect(output.map(({ row }) => row)).toEqual(done.map(({ index }) => execution.rows[index]));
    const serials = output.map(({ serial }) => serial);
    expect(
      serials.filter((serial, at) => this.received.has(serial) || serials.indexOf(serial) < at),
    ).toEqual([]);
    const sources = done.map(({ reused_from, index }) => `${reused_from} ${execution.rows[index]}`);
    expect(sources.filter((source) => execution.withdrawn.has(source))).toEqual([]);
    const taken = answersIn(children.filter((child) => child.reused_from));
    expect(
      taken.filter(({ worker }) => execution.isScheduled || worker !== execution.worker),
    ).toEqual([]);
    await recordOutput(
      redis,
      { list, run: group },
      new Map([[group, done.map(({ index }) => index)]]),
    );
    Object.assign(execution, { stage: 'writing', output });
  }

  /** Ends an execution that has its results. It may fail to record that, and the host may delete it. */
  async finish(
    execution: Execution,
    end: 'succeeded' | 'failed',
    isRecorded: boolean,
    isDeleted: boolean,
  ): Promise<void> {
    if (isRecorded) await recordRunEnd(this.redis, this.list, [String(execution.group)], end);
    Object.assign(execution, { stage: 'ended', state: isDeleted ? 'gone' : end });
    execution.isInDoubt = end === 'succeeded' || (isDeleted && !isRecorded);
    if (end !== 'succeeded') return;
    for (const { serial } of execution.output ?? []) this.received.add(serial);
    const earlier = this.entered.slice(0, this.entered.indexOf(execution));
    const ended = execution.isScheduled ? earlier.filter((one) => !execution.rivals.has(one)) : [];
    for (const { id, rows } of ended) for (const row of rows) this.withdrawn.add(`${id} ${row}`);
  }

  /** Stops whatever still runs, and checks that one more run gets every row, and takes those that the last run had. */
  async runOnceMore(): Promise<void> {
    await makeAllCalls(this);
    for (const execution of this.at('waiting', 'writing')) await this.stop(execution, false);
    const last = this.entered.at(-1);
    const owed = last ? await this.resultsOwed(last) : [];
    const execution = await this.start(last?.rows ?? ['a'], false, this.process(0));
    for (let round = 0; execution.stage !== 'writing'; round += 1) {
      expect([round < 300, execution.state]).toEqual([true, 'live']);
      await makeAllCalls(this);
      const [run] = this.liveRuns;
      if (run) await this.answer(run, 0);
      else if (this.broker.ready.length > 0) await this.take(round, 0);
      else {
        await jest.advanceTimersByTimeAsync(PAUSE_MS);
        this.pass(1000);
        if (execution.stage === 'waiting') await this.collect(execution);
      }
    }
    expect(execution.output?.map(({ row }) => row)).toEqual(execution.rows);
    const children = await getChildren(this.redis, String(execution.group), 0, 10);
    const taken = answersIn(children.filter((child) => child.reused_from));
    const count = (answers: Answer[], row: string) =>
      answers.filter((one) => one.row === row).length;
    expect(owed.filter(({ row }) => count(taken, row) < count(owed, row))).toEqual([]);
  }

  /** Returns the results of an execution that the next run must take. */
  private async resultsOwed(last: Execution): Promise<Answer[]> {
    const group = String(last.group);
    // A later execution may have entered the list without learning so.
    const mayHaveEntered = this.executions.filter((one) => one.stage === 'ended' && !one.group);
    const isUnchanged = [last, ...mayHaveEntered].every(({ worker }) => worker === this.worker);
    if (last.isInDoubt || !isUnchanged || (await getGroup(this.redis, group)).state === 'unknown')
      return [];
    const owed: Answer[] = [];
    for (const child of await getChildren(this.redis, group, 0, 10)) {
      const { isStopped } = await readTask(
        this.redis,
        { queueId: this.queueId, key: child.key },
        'isStopped',
      );
      const runs = [...this.workers].filter(([{ token }]) => token.key === child.key);
      const source = `${child.reused_from ?? last.id} ${last.rows[child.index]}`;
      if (this.withdrawn.has(source) || this.mayBeReplaced(source)) continue;
      if (!isStopped && runs.every(([, worker]) => worker === this.worker))
        owed.push(...answersIn([child]));
    }
    return owed;
  }

  /** Whether a scheduled run may have ended a result, because it may have entered the list or succeeded. */
  private mayBeReplaced(source: string): boolean {
    const [id, row = ''] = source.split(' ');
    const position = this.entered.findIndex((one) => one.id === id);
    return this.executions.some(
      (one) =>
        one.isScheduled &&
        (one.group
          ? one.isInDoubt && this.entered.indexOf(one) > position
          : one.rows.includes(row)),
    );
  }

  protected override taskKeys(): string[] {
    return [...this.invariants.taskKeys];
  }
}

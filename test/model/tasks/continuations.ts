import * as fc from 'fast-check';

import { readAnswer, storeAnswer } from '../../../src/llm/responseCache/store';
import type { RunEnd } from '../../../src/base/domain/outcome';
import type { WithRedis } from '../../../src/base/redis/client';
import { startAttempt } from '../../../src/engine/tasks/execution/attemptStart';
import {
  type NodeOutcome,
  reportExecutionEnd,
} from '../../../src/engine/tasks/outcomes/reportOutcome';
import { beginExecutionScript } from '../../../src/engine/tasks/execution/runningExecution';
import { makeAllCalls } from './completion';
import { event, events } from './events';
import { UNAVAILABLE } from '../shared/operator';
import { index, mostly, weighted } from '../shared/randomEvents';
import { advanceClock } from '../shared/redis';
import { LEASE_MS, type SimulatedRun, Simulation } from './simulation';

/** The execution of a workflow that sends the same LLM request in each pass of a loop. */
interface Execution {
  readonly id: string;
  readonly run: SimulatedRun;
  /** Stands for the send or replay that the run belongs to. */
  readonly task: number;
  /** The response of each finished pass, including the restored passes. */
  readonly passes: string[];
  /** How many requests the executing process has numbered. */
  count: number;
  /** When the unfinished pass started. */
  passStartedAt: number;
}

/**
 * Adds attempts that continue an earlier execution. The rules:
 *
 * - An attempt continues only an execution of its own task that a service, a budget or a missing slot has ended.
 * - No two passes of a loop get the same response.
 * - Choosing the starting point changes nothing else in the task's record.
 */
export class ContinuingSimulation extends Simulation {
  readonly executions = new Map<SimulatedRun, Execution>();
  private readonly heldUp = new Set<SimulatedRun>();
  private readonly withRedis: WithRedis = (operation) => operation(this.redis);
  private responses = 0;

  override endRun(run: SimulatedRun, end: RunEnd): void {
    if (end.kind === 'failed' && Number(end.error.httpStatus) >= 429) this.heldUp.add(run);
    super.endRun(run, end);
  }

  override async report(run: SimulatedRun, outcome: NodeOutcome): Promise<void> {
    if (outcome.kind === 'retry_later' && outcome.isFree) this.heldUp.add(run);
    await super.report(run, outcome);
  }

  /** Ends a run whose last node has output only its error. n8n tells the trigger that the execution succeeded. */
  async endWithLastError(run: SimulatedRun): Promise<void> {
    const { key } = run.token;
    this.heldUp.add(run);
    this.reported.add(key);
    await reportExecutionEnd(this.redis, run.token, {
      kind: 'succeeded',
      outputs: new Map([[key, UNAVAILABLE]]),
    });
    await this.end({ kind: 'succeeded' }, 9, run);
  }

  /**
   * Begins a run's execution, unless it has begun. Returns undefined if the run no longer owns its task.
   *
   * @param isMisled whether n8n returns the record of another task, as after a restore of its database
   */
  async begin(run: SimulatedRun, isMisled = false): Promise<Execution | undefined> {
    if (this.executions.has(run)) return this.executions.get(run);
    // Another event has already taken this execution past its trigger.
    if (run.inPlace || run.completed) return undefined;
    const { token } = run;
    const id = `${token.fence}-${token.key}`;
    const tasks = [this.redis.keys.task(this.queueId, token.key)];
    const [claim] = await beginExecutionScript.run(
      this.redis,
      { tasks },
      { leaseMs: LEASE_MS, execution: id, tokens: [token] },
    );
    if (claim === 0) {
      this.reported.add(token.key);
      return undefined;
    }
    const task = this.invariants.tasksBegun.get(tasks[0] ?? '') ?? 0;
    const own: Execution = { id, run, task, passes: [], count: 0, passStartedAt: Date.now() };
    if (claim === 2) await this.chooseStart(own, isMisled);
    this.executions.set(run, own);
    return own;
  }

  /** Moves an execution to a process that has not numbered its requests, as a Wait node can. */
  async changeProcess(own: Execution): Promise<void> {
    own.count = 0;
    const { client, keys } = this.redis;
    const cache = keys.answers(this.queueId, own.run.token.key);
    for (const field of await client.hkeys(cache))
      if (field.startsWith('reused:')) await client.hset(cache, field, 'another');
  }

  /** Sends the request of one pass. Unless the pass `finishes`, it is the node that fails. */
  async runPass(own: Execution, finishes: boolean): Promise<void> {
    const { token } = own.run;
    // A request in the millisecond in which its node starts counts as an earlier node's.
    advanceClock(1);
    const names = { exact: `same:${(own.count += 1)}`, similar: '' };
    const { answer } = await readAnswer(this.withRedis, token, names);
    const response = answer ?? `response ${(this.responses += 1)}`;
    if (!answer) await storeAnswer(this.withRedis, token, names, response);
    expect(own.passes).not.toContain(response);
    if (!finishes) return;
    own.passes.push(response);
    own.passStartedAt = Date.now();
  }

  private async chooseStart(own: Execution, isMisled: boolean): Promise<void> {
    const { token } = own.run;
    const isOther = ({ run }: Execution) =>
      run.token.key !== token.key || run.token.fingerprint !== token.fingerprint;
    let previous: Execution | undefined;
    const before = await this.hashOf(token.key);
    const { start, usedNames } = await startAttempt(this.withRedis, token, {
      ...{ tasks: [token], execution: own.id, instance: this.queueId },
      readRecord: async (id) => {
        previous = [...this.executions.values()].find((one) =>
          isMisled ? isOther(one) : one.id === id,
        );
        if (!previous) return 'no_record';
        const failed = {
          name: 'Pass',
          startedAt: previous.passStartedAt,
          isInterrupted: true,
        };
        return { tasks: [previous.run.token], failed };
      },
    });
    expect(await this.hashOf(token.key)).toEqual({ ...before, start: JSON.stringify(start) });
    if (start.from === 'trigger' || !previous) return;
    expect([isOther(previous), previous.task, this.heldUp.has(previous.run)]).toEqual([
      false,
      own.task,
      true,
    ]);
    own.passes.push(...previous.passes);
    own.count = Math.max(0, ...usedNames.map((name) => Number(name.split(':')[1])));
  }
}

const work = event(
  'run passes of a loop; perhaps fail, and take the retry',
  ({ liveRuns }) => liveRuns.length > 0,
  {
    run: index,
    passes: fc.nat({ max: 3 }),
    isMisled: mostly(false, false, true),
    changesProcess: mostly(false, true),
    end: mostly('fails', 'outputs its error', 'goes on'),
  },
  async (simulation, { run: back, passes, isMisled, changesProcess, end }) => {
    if (!(simulation instanceof ContinuingSimulation)) throw new Error('the wrong simulation');
    const run = simulation.run(back, simulation.liveRuns);
    const own = await simulation.begin(run, isMisled);
    if (!own) return;
    if (changesProcess) await simulation.changeProcess(own);
    for (let pass = 0; pass < passes; pass += 1) await simulation.runPass(own, true);
    if (end === 'goes on') return;
    await simulation.runPass(own, false);
    if (end === 'fails') await simulation.end(UNAVAILABLE, 9, run);
    else await simulation.endWithLastError(run);
    await makeAllCalls(simulation);
    simulation.pass(simulation.broker.nextDue() ?? 0);
    if (simulation.broker.ready.length > 0) await simulation.take(back, 9);
  },
);

export const continuingEvents = fc.oneof(weighted(3, events), weighted(1, work));

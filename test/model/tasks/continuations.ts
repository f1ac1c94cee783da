import * as fc from 'fast-check';

import type { WithRedis } from '../../../src/base/redis/client';
import { chooseDepth } from '../../../src/base/failures/startingPoint';
import { readPastAttempts, recordStart } from '../../../src/engine/tasks/execution/attemptStart';
import { beginExecutionScript } from '../../../src/engine/tasks/execution/runningExecution';
import { reportExecutionEnd } from '../../../src/engine/tasks/outcomes/reportOutcome';
import { decryptJournal, Journal } from '../../../src/engine/tasks/steps/journal';
import { planSteps } from '../../../src/engine/tasks/steps/plan';
import { startOf } from '../../../src/engine/tasks/steps/start';
import { isKept, ROOT, type Step } from '../../../src/engine/tasks/steps/step';
import { StepTree } from '../../../src/engine/tasks/steps/stepTree';
import { attemptsSince } from '../../../src/engine/tasks/steps/summary';
import { similarName } from '../../../src/llm/responseCache/requestNames';
import { readAnswer, storeAnswer } from '../../../src/llm/responseCache/store';
import { makeAllCalls } from './completion';
import { event, events } from './events';
import { Lineages } from './lineages';
import { UNAVAILABLE } from '../shared/operator';
import { index, mostly, weighted } from '../shared/randomEvents';
import { advanceClock, type RealRedis } from '../shared/redis';
import { LEASE_MS, type SimulatedRun, Simulation } from './simulation';

const SECRET = 'the secret of the n8n installation';

/** The permission to start the write of one pass. */
interface Claim {
  readonly by: Execution;
  readonly pass: number;
}

/** The execution of a workflow that sends the same LLM request in each pass of a loop, and then makes a write. */
interface Execution {
  readonly id: string;
  readonly run: SimulatedRun;
  readonly journal: Journal;
  /** The response of each pass whose request has finished, including the kept passes. */
  readonly passes: string[];
  /** The number of finished writes, including the kept writes. */
  writes: number;
  /** The claims from before the task was started over, whose writes are meant to run again. */
  readonly forgotten: readonly Claim[];
  /** The cache key of the request without its number, and how many requests the executing process has numbered. */
  readonly request: string;
  count: number;
}

/**
 * Adds attempts that keep a journal of steps. The rules:
 *
 * - An attempt reads only the steps of its own task, which a replay continues and a resend does not.
 * - No two passes of a loop get the same response.
 * - Only one attempt is granted the claim on a write that has not started, unless the task was started over.
 * - Choosing the starting point changes nothing else in the task's record.
 * - A task that is done or canceled has no journal: see `lineages.ts`.
 */
export class ContinuingSimulation extends Simulation {
  readonly executions = new Map<SimulatedRun, Execution>();
  private readonly lineages: Lineages;
  private readonly claims: Claim[] = [];
  private readonly withRedis: WithRedis = (operation) => operation(this.redis);
  private responses = 0;

  constructor(real: RealRedis) {
    super(real);
    this.lineages = new Lineages(this);
    this.invariants.checks.push((transition) => this.lineages.check(transition));
  }

  override verify(): void {
    this.lineages.noteReplays();
    super.verify();
  }

  /** Ends a run whose last node has output only its error. n8n tells the trigger that the execution succeeded. */
  async endWithLastError(run: SimulatedRun): Promise<void> {
    const { key } = run.token;
    this.reported.add(key);
    await reportExecutionEnd(this.redis, run.token, {
      kind: 'succeeded',
      outputs: new Map([[key, UNAVAILABLE]]),
    });
    await this.end({ kind: 'succeeded' }, 9, run);
  }

  /** Begins a run's execution, unless it has begun. Returns undefined if the run no longer owns its task. */
  async begin(run: SimulatedRun): Promise<Execution | undefined> {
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
    const { journal, forgotten } = await this.openJournal(run, id, claim === 2);
    // The engine has numbered the requests of the kept steps, so this name has the first free number.
    const [request = '', next] = similarName(token, 'same', '').split(':');
    const count = Number(next) - 1;
    const own: Execution = { id, run, journal, forgotten, request, count, passes: [], writes: 0 };
    for (const step of journal.steps.below(ROOT).filter(isKept)) {
      journal.steps.reach(step);
      if (step.effect === 'llm') own.passes.push(step.result ?? '');
      else own.writes += 1;
    }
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

  /** Runs the rest of a pass, or all of the next. The step named by `stopsIn` starts, but does not finish. */
  async runPass(own: Execution, stopsIn?: 'request' | 'write'): Promise<void> {
    if (own.journal.isSuperseded) return;
    if (own.passes.length === own.writes) await this.request(own, stopsIn !== 'request');
    if (stopsIn !== 'request') await this.write(own, stopsIn !== 'write');
  }

  protected override taskKeys(): string[] {
    const { keys } = this.redis;
    const own = ({ key }: { key: string }) =>
      [keys.steps, keys.answers].map((keyOf) => keyOf(this.queueId, key));
    return [...super.taskKeys(), ...this.published.flatMap(own)];
  }

  private async request(own: Execution, finishes: boolean): Promise<void> {
    const { token } = own.run;
    const { step } = this.startStep(own, 'llm');
    // A request in the millisecond in which its node starts counts as an earlier node's.
    advanceClock(1);
    const names = { exact: `${own.request}:${(own.count += 1)}`, similar: '' };
    const { answer } = await readAnswer(this.withRedis, token, names);
    const response = answer ?? `response ${(this.responses += 1)}`;
    if (!answer) await storeAnswer(this.withRedis, token, names, response);
    expect(own.passes).not.toContain(response);
    if (!finishes) return;
    own.passes.push(response);
    finishStep(own.journal, step, response);
  }

  private async write(own: Execution, finishes: boolean): Promise<void> {
    const { journal } = own;
    const { step, wasStarted } = this.startStep(own, 'write');
    await journal.save(wasStarted ? undefined : 'claim');
    if (journal.isSuperseded) return;
    if (!wasStarted) await this.checkClaim({ by: own, pass: own.writes });
    if (!finishes) return;
    own.writes += 1;
    finishStep(journal, step, '');
    await journal.save('claim');
  }

  private startStep({ id, journal, writes }: Execution, effect: 'llm' | 'write') {
    const { steps } = journal;
    const place = { parent: ROOT, kind: 'node', node: effect, source: '[]', pass: writes } as const;
    const earlier = steps.below(ROOT).find((one) => one.node === effect && one.pass === writes);
    const step: Step = {
      ...place,
      ...{ id: earlier?.id ?? steps.tick(), nodeId: effect, type: effect, effect },
      ...{ state: 'started', at: Date.now(), execution: id },
    };
    journal.put(step);
    steps.last = step.id;
    return { step, wasStarted: earlier !== undefined };
  }

  /** Checks a write that its attempt has been allowed to start. */
  private async checkClaim(claim: Claim): Promise<void> {
    const { by: own, pass } = claim;
    const { token } = own.run;
    const { client, keys } = this.redis;
    const holder = await client.hget(keys.steps(this.queueId, token.key), 'claim');
    // The execution of a task that has ended, or that Redis has lost, goes on without a claim.
    if (!holder?.startsWith(`${token.fence} `)) return;
    const rivals = this.claims.filter(
      (other) =>
        other.pass === pass &&
        !own.forgotten.includes(other) &&
        this.lineages.of(other.by.run.token) === this.lineages.of(token),
    );
    expect(rivals.map(({ by }) => `${by.id} has claimed write ${pass} before ${own.id}`)).toEqual(
      [],
    );
    this.claims.push(claim);
  }

  override async emptyRedis(): Promise<void> {
    this.claims.length = 0;
    await super.emptyRedis();
  }

  /** Does what `startAttempt` does in the trigger, for a workflow that nobody edits. */
  private async openJournal({ token }: SimulatedRun, execution: string, isRetry: boolean) {
    const past = isRetry ? await readPastAttempts(this.redis, token) : undefined;
    const { stored, attempts = [] } = past ?? {};
    const content = stored && decryptJournal(stored, token, SECRET);
    const steps = content?.steps ?? new StepTree();
    const head = { rule: 'last_write', execution, content: token.fingerprint } as const;
    const options = { withRedis: this.withRedis, token, secret: SECRET, head, steps, stored };
    if (!stored) return { journal: new Journal(options), forgotten: [] };

    const writer = [...this.executions.values()].find(({ id }) => id === content?.head.execution);
    if (!writer) throw new Error(`${execution} cannot read its journal`);
    expect(this.lineages.isSameTask(writer.run.token, token)).toBe(true);
    const since = attemptsSince([...stored.attempts, ...attempts], stored.writer);
    const choice = chooseDepth({
      ...{ rule: 'last_write', replay: stored.replay, earlier: attempts },
      previous: since[0] ?? { ageMs: 0, cutOffBy: 'crash' },
      isAsked: since.some(({ asked }) => asked),
      ...{ onlyQuotes: false, hasOtherContent: false },
    });
    const nodes = steps.childrenOf(ROOT);
    planSteps(steps, choice);
    const start = startOf(steps, nodes, choice, writer.id);
    const continues = { steps, fence: stored.writer, instance: this.queueId, execution };
    const before = await this.hashOf(token.key);
    await recordStart(this.redis, token, {
      start,
      forgetsResponses: false,
      ...(start.from === 'failed_node' && { continues }),
    });
    expect(await this.hashOf(token.key)).toEqual({ ...before, start: JSON.stringify(start) });
    const journal = new Journal(options);
    await journal.save();
    return { journal, forgotten: choice.depth === 'trigger' ? [...this.claims] : writer.forgotten };
  }
}

function finishStep(journal: Journal, step: Step, result: string): void {
  const end = journal.steps.tick();
  journal.put(Object.assign(step, { state: 'done', end, ms: Date.now() - step.at, result }));
}

const work = event(
  'run passes of a loop; perhaps fail or time out, and take the retry',
  ({ liveRuns }) => liveRuns.length > 0,
  {
    run: index,
    passes: fc.nat({ max: 3 }),
    changesProcess: mostly(false, true),
    stopsIn: fc.constantFrom('request', 'write'),
    end: mostly('fails', 'outputs its error', 'goes on', 'times out', 'times out'),
  },
  async (simulation, { run: back, passes, changesProcess, stopsIn, end }) => {
    if (!(simulation instanceof ContinuingSimulation)) throw new Error('the wrong simulation');
    const run = simulation.run(back, simulation.liveRuns);
    const own = await simulation.begin(run);
    if (!own) return;
    if (changesProcess) await simulation.changeProcess(own);
    for (let pass = 0; pass < passes; pass += 1) await simulation.runPass(own);
    if (end === 'goes on') return;
    if (end === 'times out') {
      // The execution stays alive, so that later events can run it beside the next attempt.
      if (stopsIn === 'write') await simulation.runPass(own, stopsIn);
      await jest.advanceTimersByTimeAsync(26 * 60_000);
    } else {
      await simulation.runPass(own, stopsIn);
      await own.journal.save('close');
      if (end === 'fails') await simulation.end(UNAVAILABLE, 9, run);
      else await simulation.endWithLastError(run);
    }
    await makeAllCalls(simulation);
    simulation.pass(simulation.broker.nextDue() ?? 0);
    if (simulation.broker.ready.length === 0) return;
    await simulation.take(back, 9);
    // Let the next attempt read the journal now, before the attempt that has timed out changes it again.
    const next = simulation.liveRuns.at(-1);
    if (next && end === 'times out') await simulation.begin(next);
  },
);

export const continuingEvents = fc.oneof(weighted(2, events), weighted(1, work));

import { UnavailableError } from '../../../src/base/core/errors';
import { recordCosts } from '../../../src/llm/spending/recordCosts';
import { costOfSwarm, swarmOfTask } from '../../../src/llm/spending/swarmLedger';
import type { GroupOptions } from '../../../src/base/domain/groups';
import { findJoinKey } from '../../../src/engine/groups/children';
import { fanOut } from '../../../src/engine/groups/fanOut';
import { getChildren, getGroup } from '../../../src/engine/groups/get';
import type { CheckingPublisher } from '../../../src/base/rabbitmq/bulkPublishing';
import type { RedisClient } from '../../../src/base/redis/client';
import { readTask } from '../../../src/base/redis/taskRecord';
import { cancelGroup, cancelSwarm } from '../../../src/engine/tasks/cancel/cancelSwarm';
import { complete, makeAllCalls } from '../tasks/completion';
import { QUEUE } from '../shared/simulatedBroker';
import { settled, type SimulatedProcess } from '../shared/simulatedProcess';
import { publishers } from '../shared/simulatedPublishers';
import { ifRefused, type SimulatedRun, Simulation } from '../tasks/simulation';
import { Replays } from './replays';

export const ROOT = 'root';

interface Cancel {
  readonly target: string;
  isDone: boolean;
}

const CHILD_KEY = /^child-(\w+)-\w+-(\d+)$/;
const JOIN_KEY = /^join-(\w+)-\w+$/;
const STOP = { stop: true };

/**
 * Simulates one swarm on a single queue. A swarm is a root task and all its descendants. Fan-outs and cancellations
 * advance one server call at a time, so they can interleave. The simulation checks that a cancellation stops every
 * descendant, that a replayed child reaches its open group, and that group counts and usage add up.
 */
export class SwarmSimulation extends Simulation {
  /** Maps each group ID to the key of its parent task. */
  readonly groups = new Map<string, string>();
  readonly replays = new Replays(this);
  private readonly cancels: Cancel[] = [];
  private readonly fanningOut = new Set<SimulatedRun>();
  /** One task key for each LLM request made so far. */
  private readonly requests: string[] = [];

  /** The live runs that are not in the middle of a fan-out. */
  get idleRuns(): SimulatedRun[] {
    return this.liveRuns.filter((run) => !this.fanningOut.has(run));
  }

  /**
   * @param waits whether to fan out like the Run in Parallel node, which waits for its children and has no join task
   */
  async fanOut(
    run: SimulatedRun,
    count: number,
    waits: boolean,
    joinWhen: GroupOptions['joinWhen'],
  ): Promise<void> {
    const { process, token } = run;
    const publisher = publishers.get(process.name) as CheckingPublisher;
    this.fanningOut.add(run);
    void fanOut(
      {
        count,
        request: () => ({ to: { kind: 'queue', queue: QUEUE }, intent: 'model', ref: 'part' }),
        publisher,
        withRedis: (operation) => operation(this.noting(process.ctx.redis, token.key)),
        parent: token,
        place: String(waits),
        settings: { maxDepth: 32, joinWhen, atLeast: Math.min(2, count) },
      },
      waits ? { installation: 'model', asked: [] } : undefined,
    )
      .catch((error: unknown) => {
        const { name, message } = error as Error;
        this.endRun(run, { kind: 'failed', error: { name, message } });
      })
      .finally(() => this.fanningOut.delete(run));
    await settled();
  }

  /** @param target key of a task, or ID of a group */
  async cancel(target: string, process: SimulatedProcess): Promise<void> {
    const cancel = { target, isDone: false };
    this.cancels.push(cancel);
    await this.attempt(cancel, process);
  }

  async request({ token }: SimulatedRun): Promise<void> {
    this.requests.push(token.key);
    await recordCosts((operation) => operation(this.redis), {
      ...{ tasks: [token], workflow: { id: 'w', name: 'w' }, provider: 'p', model: 'm' },
      ...{ tenant: '', budgets: [], day: '2026-12-24' },
      used: { calls: 1, input: 1, cached: 0, output: 1, cost: 1000, unpriced: 0 },
    });
  }

  /**
   * Checks that a completed cancellation has stopped every affected execution, so that none can make further LLM
   * requests.
   */
  async verifyStops(): Promise<void> {
    this.verify();
    for (const { token } of this.liveRuns) {
      if (!this.isCanceled(token.key)) continue;
      const { state, isStopped } = await readTask(this.redis, token, 'state', 'isStopped');
      if (isStopped || state === 'done' || state === 'dead_lettered') continue;
      throw new Error(`${token.key} is ${state} and not stopped, although its swarm is canceled`);
    }
  }

  async verifyCounts(): Promise<void> {
    for (const group of this.groups.keys()) await this.replays.verifyGroup(group);
  }

  /**
   * Retries failed cancellations and repairs interrupted replays as a user would, runs the swarm to completion, and
   * verifies the final state.
   */
  async finish(repair: 'replay' | 'discard'): Promise<void> {
    await makeAllCalls(this);
    for (const cancel of this.cancels) {
      if (!cancel.isDone) await this.attempt(cancel, this.process(0));
      await makeAllCalls(this);
    }
    await this.verifyStops();
    const canceled = new Set(await this.notAdmittedOfCanceled());
    for (const message of this.replays.deadLetters) {
      if (repair === 'discard') await this.replays.discard(message);
      else await this.replays.replay(message, this.process(0));
    }
    do {
      await complete(this, [{ kind: 'succeeded' }]);
      this.process(0).ctx.jobs.request('joins');
      await makeAllCalls(this);
    } while (this.broker.ready.length > 0);
    const ran = this.runs.find(({ token: { key } }) => canceled.has(key) && this.isCanceled(key));
    if (ran) throw new Error(`${ran.token.key} began after its swarm was canceled`);
    await this.verifyGroups();
    await this.verifyCounts();
    await this.replays.verifyEnds();
    await this.verifyUsage();
  }

  /** Returns the keys of the cancelled child and join tasks that have not started a run. */
  private async notAdmittedOfCanceled(): Promise<string[]> {
    const keys: string[] = [];
    for (const group of this.groups.keys()) {
      if ((await getGroup(this.redis, group)).state === 'unknown') continue;
      const children = await getChildren(this.redis, group, 0, 10);
      keys.push(...children.map(({ key }) => key), await findJoinKey(this.redis, group));
    }
    const begun = new Set(this.runs.map(({ token }) => token.key));
    return keys.filter((key) => this.isCanceled(key) && !begun.has(key));
  }

  private async verifyGroups(): Promise<void> {
    for (const group of this.groups.keys()) {
      const report = await getGroup(this.redis, group);
      const { state, total, done, dead_lettered, canceled, unpublished, open } = report;
      expect(done + dead_lettered + canceled + unpublished + open).toBe(total);
      const hasBegun = this.runs.some(({ token }) => CHILD_KEY.exec(token.key)?.[1] === group);
      // A group that closed before all its children had ended keeps the counts of that moment.
      const wasDecided = report.closed_by === 'enough' || report.closed_by === 'hopeless';
      if (hasBegun && !wasDecided && this.isCanceled(group))
        expect({ state, open }).toEqual({ state: 'closed', open: 0 });
    }
  }

  private async verifyUsage(): Promise<void> {
    const below = (name: string) =>
      this.requests.filter((key) => this.chainOf(key).includes(name)).length;
    for (const { token } of this.runs) {
      const { swarmUsage, usage } = await readTask(this.redis, token, 'swarmUsage', 'usage');
      const own = this.requests.filter((key) => key === token.key).length;
      const expected = JOIN_KEY.test(token.key) ? own : below(token.key);
      expect([token.key, (swarmUsage ?? usage)?.calls ?? 0]).toEqual([token.key, expected]);
      const swarm = await swarmOfTask(this.redis, token, undefined);
      expect(await costOfSwarm(this.redis, swarm)).toBe(1000 * this.requests.length);
    }
    for (const group of this.groups.keys()) {
      const { state, usage, swarm_usage: all = usage } = await getGroup(this.redis, group);
      if (state === 'unknown') continue;
      const children = await getChildren(this.redis, group, 0, 10);
      const expected = children.map(({ key }) => below(key));
      expect(children.map((child) => (child.swarm_usage ?? child.usage)?.calls ?? 0)).toEqual(
        expected,
      );
      expect(all?.calls ?? 0).toBe(expected.reduce((sum, calls) => sum + calls, 0));
    }
  }

  private async attempt(cancel: Cancel, process: SimulatedProcess): Promise<void> {
    const { redis } = process.ctx;
    const { target: key } = cancel;
    const canceling = this.groups.has(key)
      ? cancelGroup(redis, key, STOP)
      : cancelSwarm(redis, { queueId: this.queueId, key }, STOP);
    void canceling.then(
      () => (cancel.isDone = true),
      (error: unknown) => error instanceof UnavailableError || ifRefused(error),
    );
    await settled();
  }

  /**
   * Returns whether a completed cancellation covers this task or group. Cancelling a group does not cancel its join
   * task.
   */
  private isCanceled(name: string): boolean {
    const chain = this.chainOf(name);
    return this.cancels.some(({ target, isDone }) => {
      const at = chain.indexOf(target);
      const isThroughJoin = JOIN_KEY.test(chain[at - 1] ?? '');
      if (this.wasReplayed(target)) return false;
      return isDone && at >= 0 && !(this.groups.has(target) && isThroughJoin);
    });
  }

  /** Whether a task, or a join that continues it, was replayed. Cancelling a dead letter does not prevent its replay. */
  private wasReplayed(name: string): boolean {
    return this.replays.all.some(({ key, child }) => {
      const chain = this.chainOf(key);
      return chain.slice(0, chain.indexOf(child.group)).includes(name);
    });
  }

  /** Returns the given task or group followed by all its ancestors. */
  private chainOf(name: string): string[] {
    const above = this.groups.get(name) ?? (CHILD_KEY.exec(name) ?? JOIN_KEY.exec(name))?.[1];
    return above === undefined ? [name] : [name, ...this.chainOf(above)];
  }

  /** Wraps a Redis client to record `parent` as the parent of each group that is opened through it. */
  private noting(redis: RedisClient, parent: string): RedisClient {
    const run: RedisClient['run'] = async (script, keys, args) => {
      const [, group = ''] = /group\|(\w+)/.exec(keys[0] ?? '') ?? [];
      if (script.name === 'openGroup') this.groups.set(group, parent);
      return await redis.run(script, keys, args);
    };
    return new Proxy(redis, {
      get: (target, name) => (name === 'run' ? run : target[name as keyof RedisClient]) as unknown,
    });
  }

  protected override taskKeys(): string[] {
    return [...new Set([...super.taskKeys(), ...this.invariants.taskKeys])];
  }
}

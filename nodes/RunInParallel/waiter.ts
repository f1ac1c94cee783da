import type { IExecuteFunctions } from 'n8n-workflow';

import {
  Alarm,
  type Holder,
  type LiveToken,
  nameInSwarm,
  pathInSwarm,
  RENEW_WAITER_MS,
  type SlotRequest,
  swarmOfExecution,
  Waiters,
  type WithRedis,
} from '../../src/internal';
import { requireRedis } from '../AgentSwarm/credentials';
import { DeliveryFinder, verifyToken } from '../lib/executions/deliveryFinder';
import { findRootExecution } from '../lib/executions/swarm';
import { isTaskTrigger } from '../lib/n8nInternals/access/triggerType';
import { type ConcurrencyLimit, countSlots } from '../lib/n8nInternals/instance/concurrency';
import { type ChainLink, readStatus } from '../lib/n8nInternals/otherExecutions/callChain';
import { isTest } from '../lib/n8nInternals/runningExecution/execution';

/** How often a waiter checks whether its execution has ended, in ms, while none of its nodes is waiting. */
const CHECK_END_MS = 500;

/** The waiters in this process, by top-level execution ID. */
const all = new Map<string, Waiter>();

/**
 * A top-level execution's entry among the installation's `Waiters`, shared by all its Run in Parallel nodes.
 *
 * An execution with a task keeps the entry until it ends. If the entry ended with each wait, another parent could take
 * its place between two calls of a sub-workflow, and the postponed task would repeat the children of the first call.
 */
export class Waiter {
  /** The error with which the execution was interrupted. Every later Run in Parallel node fails with it too. */
  interruption: Promise<Error> | undefined;
  /** Resolves when the execution must give up its slot to end a deadlock. */
  readonly evicted: Promise<void>;
  private evict!: () => void;
  private nodes = 0;
  private isAdded = false;
  private last: Promise<unknown> = Promise.resolve();
  private readonly alarm = new Alarm();
  private readonly waiters: Waiters;

  private constructor(
    private readonly context: IExecuteFunctions,
    private readonly limit: ConcurrencyLimit,
    private readonly holder: Holder,
    readonly withRedis: WithRedis,
    /** The tasks of the execution. Empty if Agent Swarm Trigger did not start it. */
    readonly tasks: readonly LiveToken[],
  ) {
    this.waiters = new Waiters(withRedis, context.getInstanceId());
    this.evicted = new Promise((resolve) => (this.evict = resolve));
  }

  /** Returns the waiter of the top-level execution `root`. The calling node must call `close` exactly once. */
  static async open(
    context: IExecuteFunctions,
    root: ChainLink,
    limit: ConcurrencyLimit,
  ): Promise<Waiter> {
    const withRedis = await requireRedis(context);
    const tokens = await verifyStartTokens(context, withRedis);
    const tasks = runsTasks(root) ? tokens : [];
    const paths =
      tokens.length > 0
        ? await withRedis((redis) => Promise.all(tokens.map((one) => pathInSwarm(redis, one))))
        : [[swarmOfExecution(await findRootExecution(context))]];
    const holder = {
      id: `execution ${root.id}`,
      names: paths.flatMap((path) => path.slice(-1)),
      ancestors: [...new Set(paths.flatMap((path) => path.slice(0, -1)))],
      since: tasks.length > 0 ? Math.min(...tasks.map(({ since = 0 }) => since)) : undefined,
    };
    const known = all.get(root.id);
    const waiter = known ?? new Waiter(context, limit, holder, withRedis, tasks);
    waiter.nodes += 1;
    if (!known) void waiter.keep(root.id);
    return waiter;
  }

  /** @returns false if `keepsShare` is set and the waiters' share of the slots is used up */
  add(keepsShare: boolean): Promise<boolean> {
    return this.inTurn(async (request) => {
      if (this.isAdded) return true;
      if (keepsShare) return (this.isAdded = await this.waiters.addIfRoom(request));
      await this.waiters.add(request);
      return (this.isAdded = true);
    });
  }

  /** Withdraws the entry, because n8n has no slot left for the children. Returns whether waiting could help the task. */
  refuse(): ReturnType<Waiters['refuse']> {
    return this.inTurn(async (request) => {
      this.isAdded = false;
      return await this.waiters.refuse(request);
    });
  }

  close(): void {
    this.nodes -= 1;
    this.alarm.wake();
  }

  /** Renews the entry for as long as it is needed. Ignores failures, because an entry expires on its own. */
  private async keep(execution: string): Promise<void> {
    all.set(execution, this);
    for (let renewAt = performance.now() + RENEW_WAITER_MS; ;) {
      await this.alarm.woken(this.nodes > 0 ? renewAt : performance.now() + CHECK_END_MS);
      const mayWaitAgain = this.nodes === 0 && this.tasks.length > 0;
      const isKept = mayWaitAgain && (await readStatus(execution)) === 'running';
      if (!isKept && this.nodes === 0) break;
      if (performance.now() < renewAt) continue;
      const renewal = this.inTurn(async (request) => this.isAdded && this.waiters.renew(request));
      if (await renewal.catch(() => false)) this.evict();
      renewAt = performance.now() + RENEW_WAITER_MS;
    }
    all.delete(execution);
    await this.waiters.remove(this.holder.id).catch(() => undefined);
  }

  /** Runs the requests to Redis one at a time. Otherwise a renewal could restore an entry that was just withdrawn. */
  private inTurn<T>(operation: (request: SlotRequest) => Promise<T>): Promise<T> {
    const { context, limit, holder, tasks } = this;
    const reservations = tasks.map(nameInSwarm);
    const result = this.last.then(async () =>
      operation({ holder, reservations, slots: await countSlots(context, limit) }),
    );
    this.last = result.catch(() => undefined);
    return result;
  }
}

/**
 * Returns whether the execution's end decides the outcome of its tasks. That excludes a manual retry, and an execution
 * that merely received a task's item.
 */
const runsTasks = ({ mode, nodes }: ChainLink): boolean =>
  mode === 'trigger' && nodes.some(({ type }) => isTaskTrigger(type));

/** Returns the verified tokens that the execution started with. Sending reports an invalid token, so it is skipped here. */
async function verifyStartTokens(
  context: IExecuteFunctions,
  withRedis: WithRedis,
): Promise<LiveToken[]> {
  const deliveries = await new DeliveryFinder(context).begun();
  const tokens = await Promise.all(
    deliveries.map((one) => verifyToken(context, one, withRedis).catch(() => undefined)),
  );
  return tokens.flatMap((token) => (token && !token.test && !isTest(context) ? token : []));
}

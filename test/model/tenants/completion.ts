import type { RunEnd } from '../../../src/base/domain/outcome';
import { isWaitLimitId } from '../../../src/base/messages/waitLimit';
import { resumeAll } from '../shared/operator';
import { QUEUE_ID } from '../shared/queueData';
import type { Message } from '../shared/simulatedBroker';
import { LEASE_MS, TICK_MS, type TenantSimulation } from './simulation';
import { nameIn, type TenantTask } from './tasks';

const MINUTE_MS = 60_000;
/**
 * The simulation counts as stalled if no task starts for this many ms. A task may have to wait for three things in a
 * row: a tenant's concurrency slot to expire, a requeue delay to pass, and the per-minute limit to reset.
 */
const STALL_MS = 4 * MINUTE_MS;
/**
 * Replaces `STALL_MS` after Redis has lost data. It is longer, because a delivery may be waiting for a task whose
 * record is gone.
 */
const STALL_AFTER_LOSS_MS = 12 * MINUTE_MS;

/**
 * Runs the triggers without further faults until every task has ended and the queue and its lane queues
 * (`<queue>.lane.<n>`) are empty.
 *
 * @param ends the results of the next executions; all later executions succeed
 * @throws if a task stalls or is lost, a callback is missing, or an invariant is broken
 */
export async function complete(
  simulation: TenantSimulation,
  ends: readonly RunEnd[] = [],
): Promise<void> {
  const { broker, executions, callbacks } = simulation;
  const left = [...ends];
  const stallMs = simulation.hasLostData ? STALL_AFTER_LOSS_MS : STALL_MS;
  await resumeAll(simulation.data.redis, QUEUE_ID, simulation.triggers);
  if (simulation.budgets.spent.size > 0) await simulation.budgets.raise();
  for (let idleMs = 0; ;) {
    await simulation.work();
    const execution = executions.find(({ state }) => state !== 'over');
    if (execution) {
      if (execution.state === 'waiting') await simulation.report(execution, { kind: 'complete' });
      else await simulation.end(execution, left.shift() ?? { kind: 'succeeded' });
      await simulation.verify();
      idleMs = 0;
      continue;
    }
    const open = [
      ...simulation.undelayed.map((message) => `a message of ${nameIn(message)} is left`),
      ...simulation.tasks.flatMap((task) =>
        hasEnded(simulation, task) ? [] : `${task.name} has not ended`,
      ),
    ];
    const isDelayed = broker.delayed.some(({ due }) => due - broker.now < stallMs);
    const isDone = open.length === 0 && !isDelayed;
    if (isDone) open.push(...(await callbacks.findMissing()));
    if (isDone && open.length === 0) return;
    // If only callbacks are outstanding, wait long enough for their next retry. A callback's retry delay is at most
    // 75 % of the time since its task ended.
    const backoffMs = isDone ? 0.75 * (broker.now - idleMs) : 0;
    if (idleMs > stallMs && waitsForTimeout(simulation)) idleMs = 0;
    if (idleMs > Math.max(stallMs, backoffMs + TICK_MS))
      throw new Error(`after ${idleMs} ms without a start: ${open.join('\n')}`);
    idleMs += await simulation.tick();
  }
}

/** If Redis lost the outcome of a task at a Wait node, that task keeps its key until the wait times out. */
function waitsForTimeout(simulation: TenantSimulation): boolean {
  const { broker, hasLostData, undelayed } = simulation;
  const keyOf = (message: Message) => simulation.named(nameIn(message)).key;
  const timeouts = broker.delayed.filter(({ message }) => isWaitLimitId(message.messageId));
  return (
    hasLostData && timeouts.some(({ message }) => undelayed.map(keyOf).includes(keyOf(message)))
  );
}

function hasEnded(simulation: TenantSimulation, task: TenantTask): boolean {
  const { broker, hasLostData } = simulation;
  const executions = simulation.executionsOf(task);
  // If Redis lost the record of a task at a Wait node, only the delayed message for the wait's timeout remains. Count
  // such a task as ended.
  const isDelayed =
    hasLostData && broker.delayed.some(({ message }) => nameIn(message) === task.name);
  return (
    task.isCanceled ||
    isDelayed ||
    executions.some(({ answer }) => answer !== undefined) ||
    broker.deadLetters.some((message) => nameIn(message) === task.name)
  );
}

/**
 * Checks that no tenant's concurrency slot (permit) has leaked: each tenant must be able to start as many tasks as its
 * limits and Prefetch allow. Call this after `complete`.
 */
export async function expectFreePermits(simulation: TenantSimulation): Promise<void> {
  const { setup, tasks } = simulation;
  const { prefetch, tenantAtOnce, tenantPerMinute } = setup;
  // After a fault, wait until the tenant slots reserved by the failed process have expired. Until then they may count
  // against the tenant's per-minute limit.
  const expiryMs = simulation.isCalm ? 0 : LEASE_MS + TICK_MS;
  await simulation.elapse(expiryMs + (tenantPerMinute > 0 ? MINUTE_MS : 0));
  const count = Math.min(prefetch, tenantAtOnce || Infinity, tenantPerMinute || Infinity);
  for (const tenant of new Set(tasks.map(({ plan }) => plan.tenant))) {
    if (simulation.budgets.spent.size > 0) {
      // A hold whose tasks have all ended otherwise still waits for its trial.
      simulation.send({ tenant });
      await complete(simulation);
      if (tenantPerMinute > 0) await simulation.elapse(MINUTE_MS);
    }
    const probes = Array.from({ length: count }, () => simulation.send({ tenant }));
    await expectToStart(simulation, probes, `${tenant} lacks a permit`);
    for (const execution of simulation.running) {
      await simulation.end(execution, { kind: 'succeeded' });
    }
    await simulation.work();
  }
}

/**
 * Checks that a new tenant can use a free concurrency slot, even when other tenants have backlogs. The check is skipped
 * if any tasks share an idempotency key. Such tasks must run in order, so they may block the queue.
 */
export async function expectNewTenantToStart(simulation: TenantSimulation): Promise<void> {
  const { setup, tasks, isCalm } = simulation;
  if (!isCalm || setup.triggers > 1 || !tasks.every((task) => task.hasOwnKey)) return;
  if (simulation.budgets.spent.has('')) return;
  await resumeAll(simulation.data.redis, QUEUE_ID, simulation.triggers);
  const probe = simulation.send({ tenant: 'newcomer' });
  await expectToStart(simulation, [probe], 'a backlog holds up another tenant');
}

/**
 * Checks that `tasks` start within three `TICK_MS`, which is long enough for the triggers to poll for them. The check
 * also passes if all concurrency slots are busy.
 */
async function expectToStart(
  simulation: TenantSimulation,
  tasks: readonly TenantTask[],
  otherwise: string,
): Promise<void> {
  const waiting = () => tasks.filter((task) => simulation.executionsOf(task).length === 0);
  await simulation.work();
  for (let ticks = 0; waiting().length > 0 && ticks < 3; ticks += 1)
    await simulation.elapse(TICK_MS);
  if (waiting().length === 0 || simulation.running.length >= simulation.setup.prefetch) return;
  const names = waiting().map(({ name }) => name);
  throw new Error(`${otherwise}: ${names.join(', ')} did not start`);
}

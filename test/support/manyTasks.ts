import type { DeliveryItem } from '../../src/domain/host';
import type { RunEnd } from '../../src/domain/outcome';
import { failure } from './failingRuns';
import type { PlainBroker } from './plainRabbitmq';
import { TestHost, type RunningConsumer } from './world';

/** How long a run takes, ms: long enough that a fault happens while all places of the prefetch are taken. */
const RUN_MS = 30;
/** Of the tasks of `failingOnceHost`, each fifth fails its first run. */
const failsOnce = (id: string) => Number(id.slice(1)) % 5 === 0;

/** A host whose runs end by themselves after a while. */
export function steadyHost(
  endOf: (item: DeliveryItem) => RunEnd = () => ({ kind: 'succeeded' }),
  runMs = RUN_MS,
): TestHost {
  const host: TestHost = new TestHost(([item]) => {
    const index = host.runs.length;
    setTimeout(() => host.runs[index]?.end(endOf(item as DeliveryItem)), runMs);
    return undefined;
  });
  return host;
}

/** The same; some tasks fail their first run and return through the delay queues. */
export function failingOnceHost(runMs: number): TestHost {
  const failed = new Set<string>();
  return steadyHost(({ task_id: id }) => {
    if (!failsOnce(id) || failed.has(id)) return { kind: 'succeeded' };
    failed.add(id);
    return failure();
  }, runMs);
}

/** How often `failingOnceHost` runs each of so many tasks. */
export const runsWithFailures = (count: number): Record<string, number> =>
  Object.fromEntries(
    Array.from({ length: count }, (_, at) => `t${at}`).map((id) => [id, failsOnce(id) ? 2 : 1]),
  );

/** Publishes the tasks t0, t1 and so on, or from another number on. */
export async function publishTasks(plain: PlainBroker, queue: string, count: number, first = 0) {
  await Promise.all(
    Array.from({ length: count }, (_, index) => {
      const id = first + index;
      const task = { task_id: `t${id}`, intent: 'x' };
      return plain.publish(queue, task, { messageId: `${queue}-m${id}` });
    }),
  );
}

/** Waits until so many tasks are done. @returns how often each of them ran */
export async function runsOf(
  { event, host }: RunningConsumer,
  count: number,
): Promise<Record<string, number>> {
  const done = new Set<string | undefined>();
  await event('settled', ({ messageId, result }) => {
    if (result.kind === 'done') done.add(messageId);
    return done.size === count;
  });
  return Object.fromEntries(countRuns([host]));
}

/** How often each task ran on all of these hosts together. */
export function countRuns(hosts: readonly TestHost[]): Map<string, number> {
  const runs = new Map<string, number>();
  for (const { task_id: id } of hosts.flatMap((host) => host.runs.flatMap(({ items }) => items))) {
    runs.set(id, (runs.get(id) ?? 0) + 1);
  }
  return runs;
}

/** The number of deliveries that were dropped because their task had already run. */
export const countDropped = ({ happened }: RunningConsumer): number =>
  happened.filter(({ event }) => 'result' in event && event.result.kind === 'dropped').length;

import type { DeliveryItem } from '../../../src/base/domain/host';
import type { RunEnd } from '../../../src/base/domain/outcome';
import { failure } from './failingRuns';
import type { PlainBroker } from '../clients/plainRabbitmq';
import { TestHost, type RunningConsumer } from './world';

/** Duration of a run, in ms. It is long enough that the prefetch window is full when a test injects a fault. */
const RUN_MS = 30;
/** In `failingOnceHost`, every fifth task fails its first run. */
const failsOnce = (id: string) => Number(id.slice(1)) % 5 === 0;

/** Returns a `TestHost` whose runs end after `runMs`, with the outcome from `endOf`. */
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

/** Like `steadyHost`, but every fifth task fails its first run and is retried through the delay queues. */
export function failingOnceHost(runMs: number): TestHost {
  const failed = new Set<string>();
  return steadyHost(({ task_id: id }) => {
    if (!failsOnce(id) || failed.has(id)) return { kind: 'succeeded' };
    failed.add(id);
    return failure();
  }, runMs);
}

/** Returns the expected number of runs by task ID when `failingOnceHost` processes `count` tasks. */
export const runsWithFailures = (count: number): Record<string, number> =>
  Object.fromEntries(
    Array.from({ length: count }, (_, at) => `t${at}`).map((id) => [id, failsOnce(id) ? 2 : 1]),
  );

/** Publishes `count` tasks with the IDs `t<n>`, numbered from `first`. */
export async function publishTasks(plain: PlainBroker, queue: string, count: number, first = 0) {
  await Promise.all(
    Array.from({ length: count }, (_, index) => {
      const id = first + index;
      const task = { task_id: `t${id}`, intent: 'x' };
      return plain.publish(queue, task, { messageId: `${queue}-m${id}` });
    }),
  );
}

/** Waits until `count` tasks are done, and returns the number of runs by task ID. */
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

/** Counts how often each task ran, summed over the given `TestHost` mocks. */
export function countRuns(hosts: readonly TestHost[]): Map<string, number> {
  const runs = new Map<string, number>();
  for (const { task_id: id } of hosts.flatMap((host) => host.runs.flatMap(({ items }) => items))) {
    runs.set(id, (runs.get(id) ?? 0) + 1);
  }
  return runs;
}

/** Counts the deliveries that were dropped because their task had already run. */
export const countDropped = ({ happened }: RunningConsumer): number =>
  happened.filter(({ event }) => 'result' in event && event.result.kind === 'dropped').length;

import {
  type Arrival,
  Entry,
} from '../../../../../../src/engine/consumer/admission/scheduler/entry';
import type { Input } from '../../../../../../src/engine/consumer/admission/scheduler/protocol';
import { Scheduler } from '../../../../../../src/engine/consumer/admission/scheduler/scheduler';

/* Cases that need more tasks than `scheduler.test.ts` can explore. A task's rank is also its key. */

const demandOf = (tenant: string) =>
  ({ wait: 'tenant', line: tenant, group: tenant, atOnce: 1, takesSlot: true }) as const;

function startScheduler() {
  const scheduler = new Scheduler({
    capacity: 2,
    maxDelayMs: 60_000,
    slots: () => 1,
    holdsLease: () => false,
    holdUntil: () => Infinity,
    now: () => 0,
    random: () => 0,
  });
  const lane: string[] = [];
  const step = (input: Input<Entry>) => {
    for (const command of scheduler.step(input)) {
      if (command.kind === 'borrow_lane') step({ ...command, kind: 'lane_lent', lane: 'lane' });
      if (command.kind === 'spill') lane.push(command.entry.arrival.rank);
    }
  };
  const arrive = (rank: string, more: Partial<Arrival> = {}) => {
    const entry = new Entry({
      rank,
      key: rank,
      keyGroup: rank,
      fingerprint: rank,
      demands: [demandOf('acme')],
      takesSlot: false,
      isUrgent: false,
      isRetry: false,
      isRedelivered: false,
      waitedIn: undefined,
      fromLane: undefined,
      ...more,
    });
    step({ kind: 'arrived', entry });
    return entry;
  };
  return { lane, step, arrive };
}

test.each<[string, Partial<Arrival>]>([
  ['a retry', { isRetry: true }],
  ['a duplicate of an old task', {}],
  ['a redelivery', { isRedelivered: true }],
])("a task does not move behind its tenant's later tasks if %s heads the lane", (_name, head) => {
  const { lane, step, arrive } = startScheduler();
  const other = arrive('0', { demands: [demandOf('globex')] });
  // This task waits for the slot, so it stays when the backlog moves.
  const first = arrive('5');
  arrive('1', head);
  arrive('6');
  arrive('7');
  expect(lane).toEqual(['1', '6', '7']);

  // Two retries displace the task, which joins the backlog and makes it overflow again.
  arrive('2', { isRetry: true });
  arrive('3', { isRetry: true });
  step({ kind: 'closed', entry: other });
  expect(lane.length).toBeGreaterThan(3);
  expect(lane).not.toContain('5');
  expect(first.step).toBe('in_line');
});

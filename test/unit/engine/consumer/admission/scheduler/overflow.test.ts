import {
  type Arrival,
  Entry,
} from '../../../../../../src/engine/consumer/admission/scheduler/entry';
import type { Input } from '../../../../../../src/engine/consumer/admission/scheduler/protocol';
import { Scheduler } from '../../../../../../src/engine/consumer/admission/scheduler/scheduler';

/* Cases that need more tasks than `scheduler.test.ts` can explore. A task's rank is also its key. */

const demandOf = (tenant: string) =>
  ({ wait: 'tenant', line: tenant, backlogKey: tenant, atOnce: 1, takesSlot: true }) as const;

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
  const overflowQueue: string[] = [];
  const step = (input: Input<Entry>) => {
    for (const command of scheduler.step(input)) {
      if (command.kind === 'borrow_overflow')
        step({ ...command, kind: 'overflow_lent', overflowQueue: 'lane' });
      if (command.kind === 'spill') overflowQueue.push(command.entry.arrival.rank);
    }
  };
  const arrive = (rank: string, more: Partial<Arrival> = {}) => {
    const entry = new Entry({
      rank,
      key: rank,
      keyBacklog: rank,
      fingerprint: rank,
      demands: [demandOf('acme')],
      takesSlot: false,
      isUrgent: false,
      isRetry: false,
      isRedelivered: false,
      waitedIn: undefined,
      fromOverflowQueue: undefined,
      ...more,
    });
    step({ kind: 'arrived', entry });
    return entry;
  };
  return { overflowQueue, step, arrive };
}

test.each<[string, Partial<Arrival>]>([
  ['a retry', { isRetry: true }],
  ['a duplicate of an old task', {}],
  ['a redelivery', { isRedelivered: true }],
])("a task does not move behind its tenant's later tasks if %s heads the lane", (_name, head) => {
  const { overflowQueue, step, arrive } = startScheduler();
  const other = arrive('0', { demands: [demandOf('globex')] });
  // This task waits for the slot, so it stays when the backlog moves.
  const first = arrive('5');
  arrive('1', head);
  arrive('6');
  arrive('7');
  expect(overflowQueue).toEqual(['1', '6', '7']);

  // Two retries displace the task, which joins the backlog and makes it overflow again.
  arrive('2', { isRetry: true });
  arrive('3', { isRetry: true });
  step({ kind: 'closed', entry: other });
  expect(overflowQueue.length).toBeGreaterThan(3);
  expect(overflowQueue).not.toContain('5');
  expect(first.step).toBe('in_line');
});

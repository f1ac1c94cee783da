import type { DeliveryItem } from '../../../../src/base/domain/host';
import { withRedisOf } from '../../../../src/base/redis/client';
import { Waiters } from '../../../../src/engine/groups/waiters';
import { nameInSwarm } from '../../../../src/llm/spending/swarmLedger';
import { childIn, fanOutFrom, liveToken, report, SUCCEEDED } from '../../../support/engine/groups';
import { TestHost, type TriggerOptions, useServers } from '../../../support/engine/world';

const world = useServers();
const QUEUE = 'plans';
const N8N = 'this n8n';
const POSTPONED = {
  kind: 'retry_later',
  afterMs: 0,
  counts: false,
  isFree: true,
  needsSlot: true,
  isFinal: true,
  message: 'no slot',
} as const;

const waiters = () => new Waiters(withRedisOf(world.redis), N8N);
const send = (id: string, more = {}) =>
  world.plain.publish(QUEUE, { task_id: id, intent: 'plan', ...more });
const idsOf = (host: TestHost) => host.runs.map(({ items }) => items[0]?.task_id);
const itemOf = (host: TestHost, at: number) => host.runs[at]?.items[0] as DeliveryItem;

/**
 * Starts a trigger in an n8n with two slots, one of which is held by the waiter `chat`. The task `first` has been
 * postponed, and is back in the trigger. `free` ends the wait of `chat`.
 */
async function startFull(options: TriggerOptions = {}, host = new TestHost(() => undefined)) {
  await waiters().add({ holder: { id: 'chat', names: ['chat'], ancestors: [] }, slots: 2 });
  const retry = { attempts: 1, snoozes: 0 };
  const more = { instance: N8N, backlogCapacity: 4 };
  const trigger = await world.consume({ queue: QUEUE, prefetch: 3, retry, ...options }, host, more);
  await send('first');
  await host.started(1);
  await report(world, itemOf(host, 0), POSTPONED);
  host.runs[0]?.end(SUCCEEDED);
  await trigger.holds(1, { waitsFor: 'n8n_slot' });
  return { trigger, host, free: () => waiters().remove('chat') };
}

test('after a task was postponed for a slot, tasks start only as slots become free, in order and without using an attempt', async () => {
  const { trigger, host, free } = await startFull();
  for (const id of ['second', 'third']) await send(id);
  await trigger.holds(3, { waitsFor: 'n8n_slot' });
  await free();
  await host.started(2);
  // The execution takes over the reservation, and keeps the slot after its delivery is acked.
  const reservations = [nameInSwarm(liveToken(itemOf(host, 1)))];
  const holder = { id: 'run', names: ['run'], ancestors: [] };
  expect(await waiters().addIfRoom({ holder, reservations })).toBe(true);
  host.runs[1]?.end({ kind: 'waiting' });
  await trigger.settled(2);
  await trigger.holds(2, { waitsFor: 'n8n_slot' });
  await waiters().remove('run');
  await host.started(3);
  expect(idsOf(host)).toEqual(['first', 'first', 'second']);
  expect(itemOf(host, 1).swarm.attempt).toBe(1);
});

test('the children of a waiter overtake a long backlog of parents in the same queue', async () => {
  const host: TestHost = new TestHost(() => (host.runs.length > 0 ? SUCCEEDED : undefined));
  const { trigger, free } = await startFull({ tenantAtOnce: 1 }, host);
  const parents = Array.from({ length: 30 }, (_, at) => `parent-${at}`);
  for (const id of parents) await send(id, { tenant: 'acme' });
  await fanOutFrom(world, undefined, {
    request: (index) => ({ ...childIn(QUEUE, index), tenant: 'acme' }),
    more: { queueId: 'nobody' },
  });
  await host.started(4);
  expect([1, 2, 3].map((at) => itemOf(host, at).intent)).toEqual(['extract', 'extract', 'extract']);
  await free();
  await trigger.settled(35);
  expect(idsOf(host).filter((id) => id?.startsWith('parent'))).toEqual(parents);
});

test('the gate opens again when ten tasks in a row have not waited in place', async () => {
  const host: TestHost = new TestHost(() => (host.runs.length > 0 ? SUCCEEDED : undefined));
  const { trigger, free } = await startFull({}, host);
  await free();
  for (let done = 1; done <= 10; done += 1) {
    await trigger.settled(1 + done);
    await send(`plain-${done}`);
  }
  await trigger.settled(12);
  await waiters().add({ holder: { id: 'chat', names: ['chat'], ancestors: [] } });
  await send('last');
  await host.started(13);
  // A closed gate would have waited until this waiter expired, and deleted it.
  expect(await waiters().remove('chat')).toBe(true);
});

test("a task that waits for its tenant's limit does not keep the slot from other tenants", async () => {
  const host: TestHost = new TestHost(() => (host.runs.length > 0 ? SUCCEEDED : undefined));
  const { trigger, free } = await startFull({ tenantPerMinute: 1 }, host);
  await free();
  for (const id of ['acme-1', 'acme-2']) await send(id, { tenant: 'acme' });
  await trigger.settled(3);
  await trigger.holds(1, { waitsFor: 'tenant' });
  await send('other', { tenant: 'other' });
  await trigger.settled(4);
  expect(idsOf(host).at(-1)).toBe('other');
});

test('a postponed run cannot complete its task, but the next run can', async () => {
  const { host, trigger, free } = await startFull();
  const complete = (at: number) => report(world, itemOf(host, at), { kind: 'complete' });
  await expect(complete(0)).rejects.toThrow('that Run in Parallel interrupted');
  await free();
  await host.started(2);
  expect(await complete(1)).toEqual({ recorded: true });
  host.runs[1]?.end(SUCCEEDED);
  await trigger.event('settled', ({ result }) => result.kind === 'done');
});

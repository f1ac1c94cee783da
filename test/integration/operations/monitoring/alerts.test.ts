import { randomUUID } from 'node:crypto';

import * as fc from 'fast-check';

import type { MonitorEvent } from '../../../../src/operations/monitoring/settings';
import { AlertStore, type AlertChange } from '../../../../src/operations/monitoring/alerts';
import { useServers } from '../../../support/engine/world';
import { modelRuns } from '../../../support/jest/seed';

const world = useServers({ per: 'file' });

const IDS = ['too_many_tasks::a', 'too_many_tasks::b'] as const;

/**
 * Generates the status that one process reports for an alert. Different processes may disagree. When the status
 * changes, a process emits an event and then confirms the event in Redis. `lives` is false if the process dies before
 * confirming.
 */
const step = fc.record({
  id: fc.constantFrom(...IDS),
  status: fc.constantFrom('firing', 'resolved', 'dropped'),
  lives: fc.boolean(),
});

test('each alert event goes to only one process, even if the processes report conflicting states', async () => {
  await fc.assert(
    fc.property(
      fc.array(fc.array(step, { minLength: 1, maxLength: 3 }), { maxLength: 12 }),
      async (rounds) => {
        const monitorId = randomUUID();
        const alerts = new AlertStore(monitorId);
        const emitted: MonitorEvent[] = [];
        let at = 0;
        for (const round of rounds) {
          // Submit the observations concurrently, so that Redis has to resolve the conflicts.
          await Promise.all(
            round.map(async ({ id, status, lives }) => {
              at += 1;
              const event = { name: id, status, value: at } as unknown as MonitorEvent;
              const given: AlertChange = { id, status, since: at, event };
              const { toEmit } = await alerts.exchange(
                world.redis,
                [given],
                new Map([[id, `${at}`]]),
              );
              for (const { field, event: one } of toEmit) {
                emitted.push(one);
                if (lives) await alerts.confirm(world.redis, field);
              }
            }),
          );
        }
        const { firing, toEmit } = await alerts.exchange(world.redis);
        // Add the events that no process has emitted yet. Some are stuck in the Redis hash behind an event that a dead
        // process never confirmed. `toEmit` does not repeat that unconfirmed event, because its timeout has not passed.
        emitted.push(...toEmit.map(({ event }) => event));
        const hash = await world.keys.hash(`${world.keys.prefix}:1:{monitor|${monitorId}}:alerts`);
        for (const [field, text] of Object.entries(hash)) {
          if (!field.startsWith('event:')) continue;
          const event = JSON.parse(text.replace(/^\d+ /, '')) as MonitorEvent;
          if (!emitted.some(({ value }) => value === event.value)) emitted.push(event);
        }
        expect(new Set(emitted.map(({ value }) => value)).size).toBe(emitted.length);
        for (const id of IDS) {
          const times = (status: string) =>
            emitted.filter((one) => one.name === id && one.status === status).length;
          const open = times('firing') - times('resolved');
          const dropped = rounds.flat().filter((one) => one.id === id && one.status === 'dropped');
          // Dropping an alert emits no `resolved` event, so each drop may leave one `firing` event unmatched.
          expect(open).toBeGreaterThanOrEqual(firing.has(id) ? 1 : 0);
          expect(open).toBeLessThanOrEqual((firing.has(id) ? 1 : 0) + dropped.length);
        }
      },
    ),
    { numRuns: modelRuns(160) },
  );
});

test('an alert that Redis has lost can be restored, unless it has since been resolved', async () => {
  const id = randomUUID();
  const alerts = new AlertStore(id);
  const restored: AlertChange = { id: 'too_many_tasks::a', status: 'restored', since: 5 };
  const event = {} as MonitorEvent;
  const known = await alerts.exchange(world.redis, [{ ...restored, status: 'firing', event }]);
  await world.keys.client.del(`${world.keys.prefix}:1:{monitor|${id}}:alerts`);
  const [first, second] = [
    await alerts.exchange(world.redis),
    await alerts.exchange(world.redis, [restored]),
  ];
  expect(first.createdAt).toBeGreaterThan(known.createdAt);
  expect(second.createdAt).toBe(first.createdAt);
  expect([...second.firing]).toEqual([['too_many_tasks::a', 5]]);
  await alerts.exchange(world.redis, [{ ...restored, status: 'resolved', since: 6, event }]);
  const late = await alerts.exchange(world.redis, [restored]);
  expect([...late.firing]).toEqual([]);
});

test('two n8n installations keep separate alerts even if they use the same workflow and the same Redis', async () => {
  const id = randomUUID();
  const exchange = (installation = 'production', changes: readonly AlertChange[] = []) =>
    new AlertStore(id).exchange(world.redis, changes, new Map(), installation);
  await world.keys.client.hset(`${world.keys.prefix}:1:{monitor|${id}}:alerts`, {
    made: '7',
    checked: '8',
    'since:too_many_tasks::a': '5',
  });
  const event = {} as MonitorEvent;
  expect(await exchange()).toMatchObject({
    createdAt: 7,
    firing: new Map([['too_many_tasks::a', 5]]),
  });
  const resolved: AlertChange = { id: 'too_many_tasks::a', status: 'resolved', since: 6, event };
  expect((await exchange('staging', [resolved])).toEmit).toEqual([]);
  const own = await exchange('staging', [{ ...resolved, status: 'firing' }]);
  expect([...own.firing.values()]).toEqual([6]);
  expect([...(await exchange()).firing.values()]).toEqual([5]);
});

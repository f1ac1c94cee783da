import { type TriggerOptions, useServers } from '../../../support/engine/world';
import { backlogsOf, GatedHost } from './backlogs';

const world = useServers();
const { tasks } = backlogsOf(world);

test.each<[string, TriggerOptions]>([
  ['a fair queue', { lanes: 2 }],
  ['a task lane', { conversation: { from: 'data.chat' } }],
  ['the task queue', {}],
])("a tenant's tasks from %s keep their order across clean restarts", async (_where, more) => {
  const options = { prefetch: 4, tenantAtOnce: 1, queueId: 'q', drainMs: 0, ...more };
  const host = new GatedHost();
  let trigger = await world.consume(options, host);
  const sent = await tasks('a', 30);
  for (let round = 1; round <= 4; round += 1) {
    await host.started(round);
    // In every other round, the trigger stops before it has fetched all returned messages.
    if (round % 2 === 1) await trigger.holds(sent.length - round, { waitsFor: 'tenant' });
    await trigger.close();
    host.runs.at(-1)?.end({ kind: 'succeeded' });
    trigger = await world.consume(options, host);
  }
  expect(await host.release().ran('a', sent.length)).toEqual(sent);
});

import { EventEmitter, once } from 'node:events';

import type { ISupplyDataFunctions } from 'n8n-workflow';

import type { BlockingCallback } from '../../../../nodes/lib/langchain/types';
import { TaskRequests } from '../../../../nodes/lib/metering/reuse';
import { stopTask } from '../../../../src';
import type { DeliveryItem } from '../../../../src/base/domain/host';
import { withRedis, withRedisOf } from '../../../../src/base/redis/client';
import { liveToken } from '../../../support/engine/groups';
import { newCallback, node } from '../../../support/engine/rateLimitCallback';
import { TestHost, useServers } from '../../../support/engine/world';

const world = useServers();

test('a request whose task is stopped while it waits for the rate limit is reported as not sent', async () => {
  const { host } = await world.consume({}, new TestHost(() => undefined));
  await world.plain.publish('work', { task_id: 'a', intent: 'b' });
  await host.started(1);
  const token = liveToken(host.runs[0]?.items[0] as DeliveryItem);

  const events = new EventEmitter();
  const context = { getNode: () => node } as ISupplyDataFunctions;
  const options = { token, isAlone: true, reusesResponses: false };
  const task = new TaskRequests(context, withRedisOf(world.redis), options);
  const { attach, reported, shown } = newCallback({ task }, async ({ signal }, _nth, grant) => {
    events.emit('waiting');
    await once(signal as AbortSignal, 'abort');
    return grant();
  });
  const model = { callbacks: [] as BlockingCallback[] };
  attach(model);

  const waiting = once(events, 'waiting');
  const started = model.callbacks[0]?.handleChatModelStart({}, [[{ content: 'Hello' }]], 'run');
  const stopped = expect(started).rejects.toThrow('This task was stopped');
  await waiting;
  await withRedis(world.redis, (redis) => stopTask(redis, token));
  await stopped;
  expect(reported).toEqual([[1, 'notSent']]);
  expect(shown).toEqual([expect.stringContaining('This task was stopped')]);
});

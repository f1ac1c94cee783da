import type { IExecuteFunctions } from 'n8n-workflow';

import { StopGuard } from '../../../nodes/RunInParallel/stopGuard';
import { fanOut } from '../../../src/engine/groups/fanOut';
import { withPublisher } from '../../../src/base/rabbitmq/publisher';
import { withRedisOf } from '../../../src/base/redis/client';
import { child, CHILDREN, declareQueue, groupOf } from '../../support/engine/groups';
import { redisForm } from '../../support/servers/redisAddress';
import { eventually } from '../../support/time/until';
import { useServers } from '../../support/engine/world';

const world = useServers();
beforeEach(() => declareQueue(world, CHILDREN));

function guarded(executionTimeoutTimestamp?: number) {
  const execution = new AbortController();
  const context = {
    additionalData: { executionTimeoutTimestamp },
    getExecutionCancelSignal: () => execution.signal,
    getMode: () => 'trigger',
    getNode: () => ({ name: 'Parallel', credentials: { agentSwarmRedisApi: { id: '1' } } }),
    getCredentials: () => Promise.resolve(redisForm(world.redis)),
  } as unknown as IExecuteFunctions;
  return { guard: new StopGuard(context, []), execution };
}

/**
 * Fans out three children, registers their group with `guard`, and returns the group ID.
 *
 * @param beforePublish awaited before each child is published
 */
async function send(
  guard: StopGuard,
  isRetried: boolean,
  beforePublish: (group: string) => Promise<unknown> = () => Promise.resolve(),
): Promise<string> {
  let id = '';
  const registered = (group: string) => guard.add((id = group), isRetried);
  await withPublisher(world.broker, (real) => {
    const publisher = Object.assign(Object.create(real) as typeof real, {
      publish: async (message: Parameters<typeof real.publish>[0]) => {
        await beforePublish(id);
        await real.publish(message);
      },
    });
    const work = { count: 3, request: child, withRedis: withRedisOf(world.redis), place: '' };
    return fanOut({ ...work, publisher }, { installation: 'n8n', asked: [], registered });
  });
  return id;
}

const canceled = (group: string) =>
  eventually(async () => expect((await groupOf(world, group)).closed_by).toBe('canceled'));

test('stopping an execution in the middle of a fan-out cancels the group immediately, and no child runs', async () => {
  const { guard, execution } = guarded();
  await send(guard, true, (group) => (execution.abort(), canceled(group)));
  const trigger = await world.consume({ queue: CHILDREN });
  await trigger.settled(3);
  expect(trigger.host.runs).toEqual([]);
});

test('a group is cancelled even if it is registered after its execution was stopped', async () => {
  const { guard, execution } = guarded();
  execution.abort();
  await canceled(await send(guard, false));
  expect(() => guard.signal.throwIfAborted()).toThrow('The execution was canceled');
});

test('a workflow timeout cancels a group of child tasks, unless their parent task will be retried', async () => {
  const { guard, execution } = guarded(Date.now());
  const [retried, last] = [await send(guard, true), await send(guard, false)];
  execution.abort();
  await canceled(last);
  expect((await groupOf(world, retried)).state).toBe('open');
});

test('a postponed task keeps the groups that its next run will find again, even in its last attempt', async () => {
  const { guard } = guarded();
  const kept = await send(guard, false);
  guard.postponed(new Error('no slot'));
  const other = guarded().guard;
  const aborted = await send(other, false);
  other.abort(new Error('stopped'));
  await canceled(aborted);
  expect((await groupOf(world, kept)).state).toBe('open');
});

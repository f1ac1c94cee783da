import { Redis } from 'ioredis';

import { Keys } from '../../src/base/redis/keys';
import { startOwning } from '../../test/support/process/owned';
import { connectPlainBroker } from '../../test/support/clients/plainRabbitmq';
import { startRabbitMq } from '../../test/support/servers/rabbitMq';
import { startRedis } from '../../test/support/servers/redis';
import { settingsFor } from '../shared/benchmark';
import { MemberProcess, type Member, type Plan } from './member';
import { ObservedGroups } from './observedGroups';

const PREFIX = 'bench';

/** Consumer processes for parent and child tasks, with a dedicated RabbitMQ and Redis. */
export type BenchWorld = Awaited<ReturnType<typeof startBenchWorld>>;

export function startBenchWorld(
  processes: Record<Member['role'], { count: number; prefetch: number }>,
) {
  return startOwning(async ({ own, onStop, stop }) => {
    const [rabbit, redisServer] = await Promise.all([
      own(startRabbitMq()),
      // Use the append-only file, so that acknowledged writes survive when Redis is killed.
      own(startRedis({ appendOnly: true })),
    ]);
    const servers = settingsFor({ rabbit, redisServer }, PREFIX);
    const groups = new ObservedGroups();
    const start = async (role: Member['role']) => {
      const { count, prefetch } = processes[role];
      const onNews = groups.add.bind(groups);
      const all = Array.from(
        { length: count },
        () => new MemberProcess({ role, prefetch, ...servers }, onNews),
      );
      onStop(() => Promise.all(all.map((one) => one.kill())));
      await Promise.all(all.map((one) => one.start()));
      return all;
    };
    const [masters, agents] = [await start('masters'), await start('agents')];
    const keys = new Keys(PREFIX);
    const ask = async <T>(act: (client: Redis) => Promise<T>): Promise<T> => {
      const client = new Redis(redisServer.url);
      return await act(client).finally(() => client.disconnect());
    };
    return {
      rabbit,
      redisServer,
      groups,
      masters,
      agents,
      stop,
      /** Publishes one parent task for each of the given task IDs. */
      async send(names: readonly string[], plan: Plan): Promise<void> {
        const plain = await connectPlainBroker(rabbit.url, rabbit.node);
        const publish = (messageId: string) => {
          const task = { task_id: messageId, intent: 'research', data: plan };
          return plain.publish('masters', task, { messageId });
        };
        await Promise.all(names.map(publish)).finally(() => plain.close());
      },
      /**
       * When a group of child tasks closes, a join task is published. Returns how long that took for each group, up to
       * the publisher confirm. Times are in ms on the Redis clock.
       */
      joinDelays: (names: readonly string[]): Promise<number[]> =>
        ask((client) =>
          Promise.all(
            names.map(async (name) => {
              const [base = ''] = keys.group(groups.ids.get(name) ?? '');
              const [closed, sent] = await client.hmget(base, 'closed', 'sent');
              return Number(sent) - Number(closed);
            }),
          ),
        ),
      /** Returns the memory that Redis uses, in bytes. */
      memory: () =>
        ask(async (client) => Number(/used_memory:(\d+)/.exec(await client.info('memory'))?.[1])),
    };
  });
}

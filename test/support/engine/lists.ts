import { randomUUID } from 'node:crypto';

import type { Json, JsonObject } from '../../../src/base/core/json';
import type { GroupOptions } from '../../../src/base/domain/groups';
import type { DeliveryItem } from '../../../src/base/domain/host';
import type { RunEnd } from '../../../src/base/domain/outcome';
import { withPublisher } from '../../../src/base/rabbitmq/publisher';
import { withRedisOf } from '../../../src/base/redis/client';
import { takeGroup } from '../../../src/engine/groups/continuation';
import { fanOut, foreseeGroup } from '../../../src/engine/groups/fanOut';
import { continueList } from '../../../src/engine/reruns/continueList';
import { followExecution } from '../../../src/engine/tasks/execution/runningExecution';
import { until } from '../time/until';
import { childrenOf, hostOf, liveToken, SUCCEEDED } from './groups';
import { outputOf } from './outputs';
import type { TestHost, World } from './world';

/* Runs a list as Run in Parallel does in node version 5, without n8n. */

const WORKER = 'the worker';

/** Returns a host that answers each row, unless `failureOf` fails it. */
export function workerOf(
  world: Pick<World, 'redis'>,
  answer: (row: JsonObject, item: DeliveryItem) => Promise<Json | undefined> | Json | undefined,
  failureOf: (row: JsonObject) => RunEnd | undefined = () => undefined,
): TestHost {
  return hostOf(async (item) => {
    const [token, row] = [liveToken(item), item.data as JsonObject];
    const failure = failureOf(row);
    if (failure) return failure;
    const times = { leaseMs: 30_000, taskTimeoutMs: 600_000 };
    const options = { execution: randomUUID(), worker: WORKER, ...times };
    const execution = await followExecution(withRedisOf(world.redis), [token], options);
    const result = await answer(row, item);
    const outputs = new Map([[token.key, outputOf(JSON.stringify(result ?? null))]]);
    await execution.ended({ kind: 'succeeded', outputs });
    return SUCCEEDED;
  });
}

export const numberedRows = (count: number): JsonObject[] =>
  Array.from({ length: count }, (_, at) => ({ n: at + 1 }));

interface ListOptions {
  readonly queue?: string;
  readonly settings?: GroupOptions;
  readonly tenant?: string;
  /** Names the execution. Its earlier runs count as passes of a loop. */
  readonly execution?: string;
}

/** Sends the rows. Every earlier execution counts as failed. */
export async function sendList(
  world: World,
  rows: readonly JsonObject[],
  { queue = 'work', settings, tenant, execution = randomUUID() }: ListOptions = {},
) {
  const withRedis = withRedisOf(world.redis);
  const work = {
    withRedis,
    count: rows.length,
    request: (at: number) => ({
      to: { kind: 'queue', queue } as const,
      intent: 'row',
      data: rows[at],
      tenant,
    }),
    origin: { name: execution },
    place: randomUUID(),
    source: {
      workflow: { name: 'Leads' },
      execution,
      node: 'Run in Parallel',
      vhost: world.broker.vhost,
      titles: {},
    },
    settings: { atDeadline: 'cancel', ifRedisIsFull: 'wait', ...settings } as const,
  };
  const foreseen = await foreseeGroup(work);
  const { group } = foreseen;
  const start = await withRedis((redis) =>
    continueList(redis, {
      ...{ list: 'list', run: group, groups: [foreseen] },
      owner: { name: execution, executions: [execution], workflowId: 'list' },
      readState: async () => 'failed',
      isCurrent: async (worker) => worker === WORKER,
    }),
  );
  const taken = start.kind === 'entered' ? start.taken[0] : undefined;
  await withPublisher(world.broker, (publisher) =>
    fanOut({ ...work, publisher }, { installation: 'n8n', asked: [], taken }),
  );
  return {
    group,
    keys: await withRedis(async (redis) => redis.keys.groupKeys(group)),
    /** The indexes of the rows that have taken a result. */
    taken: [...(taken?.keys() ?? [])],
    /** Waits until the group has closed, and returns its children. */
    async collect() {
      const take = () => withRedis((redis) => takeGroup(redis, group, { execution, node: 'list' }));
      await until('The end of the group', take);
      return await childrenOf(world, group);
    },
  };
}

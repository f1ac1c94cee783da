import { readFileSync } from 'node:fs';
import { join } from 'node:path';

import { withRedis } from '../../../../src';
import { readTask, readWholeTask, STORED_TASK_FIELDS } from '../../../../src/base/redis/taskRecord';
import { FIXTURES, RELEASES } from '../../../support/releases/release';
import type { StoredData } from '../../../support/releases/storedData';
import { useServers } from '../../../support/engine/world';

const world = useServers();
const task = { queueId: 'queue', key: 'doc-42' };

test('readTask decodes the stored fields, and returns only those requested', async () => {
  await withRedis(world.redis, async (redis) => {
    await world.keys.client.hset(redis.keys.task(task.queueId, task.key), {
      ...{ state: 'retrying', fence: '1798230000123456', attempts: '2', published: '0', stop: '1' },
      ...{ used_calls: '1', used_input: '10', used_cost: '2500000', envelope: '{}' },
    });
    const fields = ['state', 'fence', 'failedAttempts', 'isPublished', 'isStopped'] as const;
    const record = await readTask(redis, task, ...fields, 'usage', 'cost');
    expect(record).toStrictEqual({
      ...{ state: 'retrying', fence: 1798230000123456, failedAttempts: 2 },
      ...{ isPublished: false, isStopped: true, cost: 2_500_000 },
      usage: { calls: 1, input_tokens: 10, cached_tokens: 0, output_tokens: 0, cost_usd: 0.0025 },
    });
    expect(await readWholeTask(redis, task)).toMatchObject({ ...record, envelope: '{}' });
  });
});

test('readTask returns default values for an unknown task', async () => {
  const record = await withRedis(world.redis, (redis) =>
    readTask(redis, task, 'state', 'endedAt', 'crashes', 'isIdle', 'usage'),
  );
  expect(record).toStrictEqual({
    ...{ state: undefined, endedAt: undefined, usage: undefined },
    ...{ crashes: 0, isIdle: false },
  });
});

test.each(RELEASES)('the task record declares every field that release %s stored', (version) => {
  const file = readFileSync(join(FIXTURES, version, 'stored.json'), 'utf8');
  const tasks = Object.entries((JSON.parse(file) as StoredData).keys).filter(([key]) =>
    key.includes('}:task:'),
  );
  const stored = new Set(tasks.flatMap(([, { value }]) => Object.keys(value)));
  expect(stored.size).toBeGreaterThan(20);
  expect([...stored].filter((field) => !STORED_TASK_FIELDS.has(field))).toEqual([]);
});

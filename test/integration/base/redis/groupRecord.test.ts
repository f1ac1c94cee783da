import { readFileSync } from 'node:fs';
import { join } from 'node:path';

import { withRedis } from '../../../../src';
import { GROUP_TTL_MS } from '../../../../src/base/domain/groups';
import { readGroupRecord, STORED_GROUP_FIELDS } from '../../../../src/base/redis/groupRecord';
import { FIXTURES, RELEASES } from '../../../support/releases/release';
import type { StoredData } from '../../../support/releases/storedData';
import { useServers } from '../../../support/engine/world';

const world = useServers();
const FIELDS = ['nonce', 'openedAt', 'minDone', 'stopsChildren', 'done', 'joinCondition'] as const;

test('readGroupRecord decodes the stored fields, and returns only those requested', async () => {
  await withRedis(world.redis, async (redis) => {
    await world.keys.client.hset(redis.keys.groupKeys('nightly').group, {
      ...{ state: 'closed', writer: '0f8fad5b-d9cb-469f-a165-70867728950e', done: '2' },
      ...{ due: '1798230060000', ttl: GROUP_TTL_MS + 60_000, min_done: '', stop: '0' },
      join: '{"closed_by":"all"}',
    });
    expect(await readGroupRecord(redis, 'nightly', ...FIELDS)).toEqual({
      ...{ nonce: '0f8fad5b', openedAt: 1798230000000, minDone: undefined, stopsChildren: false },
      ...{ done: 2, joinCondition: { closed_by: 'all' } },
    });
  });
});

test('readGroupRecord returns default values for an unknown group', async () => {
  const record = await withRedis(world.redis, (redis) =>
    readGroupRecord(redis, 'nightly', ...FIELDS),
  );
  expect(record).toStrictEqual({
    ...{ nonce: undefined, openedAt: undefined, minDone: undefined, joinCondition: undefined },
    ...{ stopsChildren: false, done: 0 },
  });
});

test.each(RELEASES)('the group record declares every field that release %s stored', (version) => {
  const file = readFileSync(join(FIXTURES, version, 'stored.json'), 'utf8');
  const recording = JSON.parse(file) as StoredData & { readonly features?: StoredData };
  const keys = [recording, recording.features].flatMap((data) => Object.entries(data?.keys ?? {}));
  const groups = keys.filter(([key]) => key.endsWith('}:group'));
  const stored = new Set(groups.flatMap(([, { value }]) => Object.keys(value)));
  expect(stored.size).toBeGreaterThan(15);
  expect([...stored].filter((field) => !STORED_GROUP_FIELDS.has(field))).toEqual([]);
});

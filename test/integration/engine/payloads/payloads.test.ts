import { randomBytes, randomUUID } from 'node:crypto';

import { claimId, newClaim } from '../../../../src/base/messages/claims';
import { RedisClient } from '../../../../src/base/redis/client';
import {
  deletePayload,
  extendPayloads,
  loadPayload,
  MAX_PAYLOAD_BYTES,
  storePayload,
} from '../../../../src/engine/payloads/payloads';
import { useServers } from '../../../support/engine/world';

const DAY_MS = 86_400_000;
const ONE = { kind: 'json', value: 1 } as const;

const world = useServers({ per: 'file' });
let redis: RedisClient;

beforeAll(async () => {
  redis = await RedisClient.open(world.redis, 'fail_fast');
});

afterAll(() => redis.close());

const keyOf = (claim: string) => redis.keys.claim(claimId(claim));
const leftMs = (claim: string) => world.keys.client.pttl(keyOf(claim));

test.each([
  ['an object', { a: [1, null, 'ä€😀'], b: { c: true } }],
  ['an array', [1, 2, 3]],
  ['a string', 'just text'],
  ['null', null],
  ['an object with a __proto__ field', JSON.parse('{"__proto__": {"a": 1}}') as never],
])('a stored payload is loaded unchanged: %s', async (_kind, value) => {
  const { claim, contentType } = await storePayload(redis, { kind: 'json', value });
  expect(contentType).toBe('application/json');
  const loaded = await loadPayload(redis, claim);
  if (loaded?.payload.kind !== 'json') throw new Error('not found');
  expect(JSON.stringify(loaded.payload.value)).toBe(JSON.stringify(value));
});

test.each([0, 1, MAX_PAYLOAD_BYTES])(
  'a stored file is loaded unchanged: %d bytes',
  async (length) => {
    const bytes = randomBytes(length);
    const { claim } = await storePayload(redis, { kind: 'bytes', bytes, contentType: 'image/png' });
    const loaded = await loadPayload(redis, claim);
    expect(loaded).toMatchObject({ bytes: length, contentType: 'image/png' });
    if (loaded?.payload.kind !== 'bytes') throw new Error('not found');
    expect(loaded.payload.bytes.equals(bytes)).toBe(true);
  },
);

test('a payload stored by version 1.0, which has no file name, can be loaded', async () => {
  const stored = async (content: string, type: string) => {
    const claim = newClaim();
    await world.keys.client.hset(keyOf(claim), { content, type });
    return await loadPayload(redis, claim);
  };
  const pdf = Buffer.from('%PDF');
  expect(await stored('%PDF', 'application/pdf')).toMatchObject({
    payload: { kind: 'bytes', bytes: pdf, contentType: 'application/pdf' },
    file: { bytes: pdf, fileName: undefined },
  });
  const json = await stored('{"a":1}', 'application/json');
  expect(json).toMatchObject({ payload: { kind: 'json', value: { a: 1 } }, file: undefined });
});

test('a file with the type application/json but invalid JSON content is loaded as bytes', async () => {
  const bytes = Buffer.from('{"a":');
  const file = { kind: 'bytes', bytes, contentType: 'application/json' } as const;
  const { claim } = await storePayload(redis, file);
  expect((await loadPayload(redis, claim))?.payload).toMatchObject(file);
});

test('a payload larger than 1 MiB is rejected', async () => {
  const bytes = Buffer.alloc(MAX_PAYLOAD_BYTES + 1);
  await expect(
    storePayload(redis, { kind: 'bytes', bytes, contentType: 'text/plain' }),
  ).rejects.toMatchObject({
    field: 'Payload',
    message: expect.stringContaining('1048577 bytes; Redis stores at most 1048576'),
    hint: expect.stringContaining('dispatch its location as Ref'),
  });
});

test('a payload expires after seven days by default, or after the given TTL', async () => {
  const week = await storePayload(redis, ONE);
  const minute = await storePayload(redis, ONE, { ttlMs: 60_000 });
  expect(await leftMs(week.claim)).toBeGreaterThan(7 * DAY_MS - 60_000);
  expect(await leftMs(week.claim)).toBeLessThanOrEqual(7 * DAY_MS);
  const loaded = await loadPayload(redis, minute.claim);
  expect(loaded?.leftMs).toBeGreaterThan(0);
  expect(loaded?.leftMs).toBeLessThanOrEqual(60_000);
});

test('a payload that expired, was deleted or never existed is not found', async () => {
  const { claim } = await storePayload(redis, ONE);
  await world.keys.client.pexpire(keyOf(claim), 0);
  expect(await loadPayload(redis, claim)).toBeUndefined();
  expect(await deletePayload(redis, claim)).toBe(false);

  const other = await storePayload(redis, ONE);
  expect(await deletePayload(redis, other.claim)).toBe(true);
  expect(await world.keys.client.exists(keyOf(other.claim))).toBe(0);
  expect(await loadPayload(redis, other.claim)).toBeUndefined();
  expect(await loadPayload(redis, `claim:${randomUUID()}`)).toBeUndefined();
});

test("a payload's TTL can be extended but not shortened", async () => {
  const { claim } = await storePayload(redis, ONE, { ttlMs: 60_000 });
  await extendPayloads(redis, ['claim:x', claim], 30_000);
  expect(await leftMs(claim)).toBeGreaterThan(30_000);
  await extendPayloads(redis, ['claim:x', claim], 30 * DAY_MS);
  expect(await leftMs(claim)).toBeGreaterThan(30 * DAY_MS - 60_000);
  await deletePayload(redis, claim);
  await extendPayloads(redis, ['claim:x', claim], 60_000);
  expect(await loadPayload(redis, claim)).toBeUndefined();
});

test('loading a payload fails with a conflict if its Redis key holds another data type', async () => {
  const id = randomUUID();
  await world.keys.client.set(redis.keys.claim(id), 'of another program');
  await expect(loadPayload(redis, `claim:${id}`)).rejects.toMatchObject({ code: 'conflict' });
});

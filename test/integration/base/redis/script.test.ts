import { RedisClient } from '../../../../src/base/redis/client';
import { luaScript } from '../../../../src/base/redis/script';
import { lua, type Shape, type ValuesOf } from '../../../../src/base/redis/scriptTypes';
import { integrationRedis } from '../../../support/servers/integrationServers';

let redis: RedisClient;
beforeAll(async () => {
  redis = await RedisClient.open(integrationRedis('script'), 'fail_fast');
});
afterAll(() => redis.close());

const constants = { LIMIT: 300_000, LABEL: 'a "quoted" label' };
const reply = (json: unknown) => JSON.parse(json as string) as { keys: unknown; args: unknown };

/** Returns the arguments as the script reads them. */
async function received<Args extends Shape>(args: Args, values: ValuesOf<Args>): Promise<unknown> {
  const echo = luaScript(__dirname, 'echo', { keys: { one: lua.key }, args, constants, reply });
  return (await echo.run(redis, { one: '{a}' }, values)).args;
}

test('a script reads its keys and constants by name, whatever the order in the call', async () => {
  const keys = { tasks: lua.list({ hash: lua.key, copy: lua.key }), first: lua.key, last: lua.key };
  const echo = luaScript(__dirname, 'echo', { keys, constants, reply });
  const values = { last: '{a}z', first: '{a}', tasks: [{ copy: '{a}c', hash: '{a}h' }] };
  expect(await echo.run(redis, values, {})).toEqual({
    keys: values,
    args: {},
    limit: constants.LIMIT,
    label: constants.LABEL,
  });
});

test('each argument arrives with its declared type, and a numeral keeps all its digits', async () => {
  const args = {
    end: lua.text,
    empty: lua.text,
    count: lua.number,
    fence: lua.numeral,
    on: lua.flag,
    off: lua.flag,
    names: lua.json<string[]>(),
  };
  const values = { end: 'é\n', empty: '', count: -1.5, on: true, off: false, names: ['a'] };
  expect(await received(args, { ...values, fence: 1_800_000_000_000_001 })).toEqual({
    ...values,
    fence: '1800000000000001',
  });
});

test('an optional argument is nil if it is missing, empty or false, but not if it is 0', async () => {
  const args = {
    missing: lua.optional(lua.json<object>()),
    empty: lua.optional(lua.text),
    zero: lua.optional(lua.number),
    off: lua.optional(lua.flag),
  };
  expect(await received(args, { empty: '', zero: 0, off: false })).toEqual({ zero: 0 });
});

test('several lists keep their own entries, also around an empty list', async () => {
  const args = {
    changes: lua.list({ kind: lua.text, amount: lua.number }),
    none: lua.list(lua.text),
    ttlMs: lua.number,
    names: lua.list(lua.text),
  };
  const changes = [
    { kind: 'a', amount: 1 },
    { kind: 'b', amount: 2 },
  ];
  const values = { changes, none: [], ttlMs: 5, names: ['x', ''] };
  // cjson encodes an empty table as an object.
  expect(await received(args, values)).toEqual({ ...values, none: {} });
});

test('for packed arguments, a script receives the index of the first one', async () => {
  const args = { ttlMs: lua.number, names: lua.list(lua.text), rest: lua.packed };
  expect(await received(args, { ttlMs: 1, names: ['a', 'b'], rest: [7, 8] })).toMatchObject({
    rest: 5,
  });
});

test('a signature that Redis could not take apart is rejected when the script is loaded', () => {
  const list = lua.list(lua.key);
  expect(() => luaScript(__dirname, 'echo', { keys: { a: list, b: list } })).toThrow('one key');
  expect(() =>
    luaScript(__dirname, 'echo', { keys: {}, args: { rest: lua.packed, list } }),
  ).toThrow('last');
});

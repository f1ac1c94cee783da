import { ValidationError } from '../../../../src/base/core/errors';
import { withRedisOf } from '../../../../src/base/redis/client';
import { logAct, readAuditLog } from '../../../../src/operations/actions/auditLog';
import { Operator, type OperatorSettings } from '../../../../src/operations/actions/operator';
import { useServers } from '../../../support/engine/world';

const world = useServers();
const withRedis = () => withRedisOf(world.redis);
const operatorOf = (settings: Partial<OperatorSettings> = {}) =>
  new Operator({ name: 'ada', withRedis: withRedis(), ...settings });
const entries = async () =>
  (await withRedis()((redis) => readAuditLog(redis, 2000))).map(({ act }) => act);
const REQUEST = { act: 'replay', queue: 'work' };
const ENTRY = { ...REQUEST, by: 'ada' };

test('an action that loses Redis after it has started succeeds, and stays in the audit log as started', async () => {
  let isDown = false;
  const printed: object[] = [];
  const operator = operatorOf({
    withRedis: (use) => (isDown ? Promise.reject(new Error('down')) : withRedis()(use)),
    requiresLog: true,
    onEntry: (entry) => printed.push(entry),
  });
  await operator.perform(REQUEST, async (report) => {
    isDown = true;
    report(true, { replayed: 2 });
  });
  expect(await entries()).toEqual([{ ...ENTRY, status: 'started' }]);
  expect(printed).toEqual([{ ...ENTRY, replayed: 2 }]);
});

test('a failed action is logged with its error, unless it was invalid and changed nothing', async () => {
  const filter = { error: 'timeout' };
  const fail = (error: Error, replayed: number) =>
    expect(
      operatorOf().perform({ ...REQUEST, ...filter }, async (report) => {
        if (replayed > 0) report(true, { replayed });
        throw error;
      }),
    ).rejects.toBe(error);
  const invalid = new ValidationError('Edit', 'is invalid', 'Correct it.');
  await fail(invalid, 0);
  await fail(invalid, 3);
  await fail(new Error('connection lost'), 0);
  expect(await entries()).toEqual([
    { ...ENTRY, ...filter, failure: 'connection lost.' },
    {
      ...ENTRY,
      ...filter,
      replayed: 3,
      failure: expect.stringContaining('Edit is invalid') as string,
    },
  ]);
});

test('actions that change nothing do not push entries out of a full audit log one by one', async () => {
  await withRedis()((redis) =>
    Promise.all(Array.from({ length: 1000 }, () => logAct(redis, ENTRY))),
  );
  for (let count = 0; count < 20; count += 1)
    await operatorOf().perform(REQUEST, async () => undefined);
  expect(await entries()).toHaveLength(999);
});

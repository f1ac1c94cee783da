import { withPublisher } from '../../../src/base/rabbitmq/publisher';
import { type RedisClient, withRedisOf } from '../../../src/base/redis/client';
import { discardMessages } from '../../../src/engine/deadLetters/discard';
import { replay } from '../../../src/engine/deadLetters/replay';
import { replaceAct } from '../../../src/operations/actions/auditLog';
import { runCli } from '../../support/clients/cli';

// Mock everything that connects: the default URLs may point to a developer's own servers.
jest.mock('../../../src/operations/actions/auditLog');
jest.mock('../../../src/engine/deadLetters/discard');
jest.mock('../../../src/engine/deadLetters/replay');
jest.mock('../../../src/base/rabbitmq/publisher');
jest.mock('../../../src/base/redis/client');

beforeEach(() => {
  jest.resetAllMocks();
  const result = { discarded: 1, groups: { causes: [] } } as never;
  jest.mocked(discardMessages).mockResolvedValue(result);
  jest.mocked(replay).mockImplementation(async (_queue, _publisher, _redis, _options, control) => {
    control?.onReplayed?.({} as never);
    return result;
  });
  jest.mocked(withPublisher).mockImplementation((_broker, use) => use({} as never));
  jest
    .mocked(withRedisOf)
    .mockImplementation((settings) => (use) => use(settings as unknown as RedisClient));
});

test.each(['replay', 'discard'])(
  '"dead-letters %s" with the default URLs writes to the audit log in the local Redis',
  async (act) => {
    const args = ['dead-letters', act, 'work', '--all', '--by', ''];
    expect(await runCli(args, { env: { USER: 'bob' } })).toMatchObject({ code: 0 });
    expect(jest.mocked(replaceAct).mock.calls).toMatchObject([
      [
        { host: 'localhost', port: 6379 },
        undefined,
        { act, by: 'bob', queue: 'work', status: 'started' },
      ],
      [{ host: 'localhost' }, undefined, { act, [`${act}ed`]: 1 }],
    ]);
  },
);

test('"dead-letters discard" without a Redis URL warns once that it cannot write to the audit log', async () => {
  const env = { RABBITMQ_URL: 'amqp://rabbit.invalid' };
  const { code, error } = await runCli(['dead-letters', 'discard', 'work', '--all'], { env });
  expect([code, error.match(/write to the audit log: --redis is missing/g)?.length]).toEqual([
    0, 1,
  ]);
  expect(replaceAct).not.toHaveBeenCalled();
});

test.each([
  ['--by', '--dry-run'],
  ['--prefix', '--limit=1'],
])(
  '"dead-letters discard" fails if the option %s has no value, instead of taking the next flag %s as the value',
  async (option, flag) => {
    const { code, error } = await runCli([
      'dead-letters',
      'discard',
      'work',
      '--all',
      option,
      flag,
    ]);
    expect([code, error]).toEqual([2, expect.stringContaining(`'${option}' has no value`)]);
    expect(discardMessages).not.toHaveBeenCalled();
  },
);

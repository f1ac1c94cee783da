import { FailedStart } from '../../../../../nodes/lib/activation/failedStart';
import { probe, readServers } from '../../../../../nodes/lib/activation/servers';
import {
  canRestartTriggers,
  readFailedTrigger,
  restartTriggers,
} from '../../../../../nodes/lib/n8nInternals/instance/publication';
import type { Servers } from '../../../../../src/internal';

jest.mock('../../../../../nodes/lib/activation/servers', () => ({
  probe: jest.fn(),
  readServers: jest.fn(),
  isConnectionError: () => false,
}));
jest.mock('../../../../../nodes/lib/activation/startReport');
jest.mock('../../../../../nodes/lib/n8nInternals/instance/publication');

const serversWith = (password: string) => ({ broker: { vhost: '/', password } }) as Servers;
const context = {
  getWorkflow: () => ({ id: 'w' }),
  getNode: () => ({ id: 'n', typeVersion: 3 }),
} as never;

let start: FailedStart;
beforeEach(() => {
  jest.useFakeTimers();
  jest.resetAllMocks();
  jest.mocked(canRestartTriggers).mockReturnValue(true);
  jest.mocked(readFailedTrigger).mockResolvedValue('failed');
  const attempt = {
    context,
    queue: 'work',
    servers: serversWith('old'),
    error: new Error('failed'),
  };
  start = new FailedStart(attempt, () => undefined);
});
afterEach(() => {
  start.end();
  jest.useRealTimers();
});

async function restartsAfter(password: string): Promise<number> {
  jest.mocked(readServers).mockResolvedValue(serversWith(password));
  await jest.advanceTimersByTimeAsync(30_000);
  return jest.mocked(restartTriggers).mock.calls.length;
}

test('a trigger that failed to start is restarted once for each change of its credential', async () => {
  expect(await restartsAfter('old')).toBe(0);
  expect(await restartsAfter('new')).toBe(1);
  expect(await restartsAfter('newer')).toBe(2);
});

test('the restart of a failed trigger is skipped if the trigger recovers during the connection check', async () => {
  jest.mocked(probe).mockImplementation(async () => start.end());
  expect(await restartsAfter('new')).toBe(0);
  expect(probe).toHaveBeenCalledTimes(1);
});

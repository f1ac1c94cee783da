import { CredentialRefresher } from '../../../../src/base/core/credentialRefresher';
import {
  RejectedError,
  UnavailableError,
  type RejectedCode,
} from '../../../../src/base/core/errors';
import { brokerSchema, type BrokerSettings } from '../../../../src/base/domain/settings';

const settingsOf = (more: object): BrokerSettings =>
  brokerSchema.parse({ hosts: [{ host: 'a', port: 1 }], ...more });
const refusal = (code: RejectedCode) => new RejectedError(code, 'no', 'none');
const REFUSED = refusal('authentication_failed');
const OLD = settingsOf({ password: 'old' });

beforeEach(() => jest.useFakeTimers());
afterEach(() => jest.useRealTimers());

test.each([
  [REFUSED, true],
  [refusal('vhost_not_found'), true],
  [refusal('tls'), false],
  [new UnavailableError('unreachable', 'away', 'wait'), false],
  [new Error('x'), false],
])(
  'the credential is reloaded only if the login or virtual host is refused (error: %o, reloaded: %s)',
  async (error, isRead) => {
    const reload = jest.fn(async () => settingsOf({ username: 'other', password: 'new' }));
    const login = new CredentialRefresher(OLD, reload);
    expect(await login.refreshAfter(error)).toBe(isRead);
    expect(reload).toHaveBeenCalledTimes(isRead ? 1 : 0);
    expect(login.settings.username).toBe(isRead ? 'other' : 'guest');
  },
);

test('a reloaded credential updates the login, but not the hosts or virtual host', async () => {
  const login = new CredentialRefresher(OLD, async () =>
    settingsOf({ password: 'new', vhost: 'elsewhere', hosts: [{ host: 'b', port: 2 }] }),
  );
  await login.refreshAfter(REFUSED);
  expect(login.settings).toEqual(settingsOf({ password: 'new' }));
});

test("a shared connection looks for a new password in each workflow's credential in turn", async () => {
  const login = new CredentialRefresher(OLD);
  const [edited, unchanged, ended] = ['new', 'old', 'gone'].map(
    (password) => async () => settingsOf({ password }),
  );
  const leave = login.reloadWith(ended);
  login.reloadWith(unchanged);
  login.reloadWith(edited);
  leave();
  expect(await login.refreshAfter(REFUSED)).toBe(false);
  expect(await login.refreshAfter(REFUSED)).toBe(true);
  expect(login.settings.password).toBe('new');
});

test('a refused credential is read again after one second, and no sooner', async () => {
  const reload = jest.fn(async () => OLD);
  const login = new CredentialRefresher(OLD, reload);
  const reads: number[] = [];
  for (const ms of [0, 999, 1]) {
    jest.advanceTimersByTime(ms);
    await login.refreshAfter(REFUSED);
    reads.push(reload.mock.calls.length);
  }
  expect(reads).toEqual([1, 1, 2]);
});

import { withRedis } from '../../../../src/base/redis/client';
import {
  baseUrlOf,
  readDashboardUrl,
  recordDashboardUrl,
} from '../../../../src/operations/monitoring/dashboardUrl';
import { useServers } from '../../../support/engine/world';

const world = useServers();

const record = (server: string, visited?: string) =>
  withRedis(world.redis, async (redis) => {
    await recordDashboardUrl(redis, '/', server, visited);
    return await readDashboardUrl(redis, '/');
  });

test("the address at which an operator opens the dashboard replaces the server's own, also after a restart", async () => {
  const proxied = 'https://ops.example.com/swarm/';
  expect(await record('http://127.0.0.1:8780')).toBe('http://127.0.0.1:8780/');
  expect(await record('http://127.0.0.1:8780', proxied)).toBe(proxied);
  expect(await record('http://127.0.0.1:8780')).toBe(proxied);
  expect(await record('http://127.0.0.1:9000')).toBe('http://127.0.0.1:9000/');
});

test('a server that listens on every address has no link until it is opened', async () => {
  expect(await record('http://0.0.0.0:8780')).toBeUndefined();
});

test.each([
  ['https://ops.example.com/swarm/tasks', 'https://ops.example.com/swarm/'],
  ['http://user:secret@[::1]:8780/?token=1', 'http://[::1]:8780/'],
  ['javascript:alert(1)', undefined],
  ["https://example.com/'onclick='/", undefined],
  ['1', undefined],
])('the base of %s is %s', (address, base) => {
  expect(baseUrlOf(address)).toBe(base);
});

import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

const SCRIPTS = join(__dirname, '../../../../src');
const CHECK = join('base', 'redis', 'lua', 'checkPermissions.lua');
const read = (name: string) => readFileSync(join(SCRIPTS, name), 'utf8');

test('the Redis credential test checks every command that the Lua scripts require', () => {
  const scripts = readdirSync(SCRIPTS, { recursive: true, encoding: 'utf8' });
  const needed = scripts
    .filter((name) => name.endsWith('.lua') && name !== CHECK)
    // Commands called through `redis.pcall` are optional, so only `redis.call` is matched.
    .flatMap((name) => [...read(name).matchAll(/redis\.call\('(\w+)'/g)])
    .map(([, command = '']) => command);
  expect(needed).toContain('ZRANGEBYSCORE');
  const missing = [...new Set(needed)].filter((command) => !read(CHECK).includes(`'${command}'`));
  expect(missing).toEqual([]);
});

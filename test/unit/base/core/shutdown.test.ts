import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';

/**
 * Evaluates `drainTime` for several pairs of configured drain time and elapsed time (ms), in a child process that
 * handles SIGTERM as n8n does. If `isEnding` is set, the process receives SIGTERM first.
 */
async function drainTimes(isEnding: boolean): Promise<unknown> {
  const script = `
    const { drainTime, watchForShutdown } = require('./src/base/core/shutdown.ts');
    const close = () => {
      const times = [[20_000, 0], [20_000, 15_000], [2000, 15_000], [20_000, 21_000]];
      process.stdout.write(JSON.stringify(times.map((each) => drainTime(...each))));
    };
    process.once('SIGTERM', () => close());
    watchForShutdown();
    watchForShutdown();
    if (${isEnding}) {
      setTimeout(() => undefined, 1000);
      process.kill(process.pid, 'SIGTERM');
    } else close();
  `;
  const cwd = join(__dirname, '../../../..');
  const args = ['--import', 'tsx', '-e', script];
  return JSON.parse((await promisify(execFile)(process.execPath, args, { cwd })).stdout);
}

test.each([
  ['gets its full drain time while n8n keeps running', false, [20_000, 20_000, 2000, 20_000]],
  ['gets only the remaining drain time when n8n shuts down', true, [20_000, 5000, 2000, 0]],
])('a consumer that is closing %s', async (_what, isEnding, times) => {
  expect(await drainTimes(isEnding)).toEqual(times);
});

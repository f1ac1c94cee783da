import { execFile } from 'node:child_process';
import { promisify } from 'node:util';

import { readAuditLog } from '../../../src/operations/actions/auditLog';
import type { Browsed } from '../../../src/engine/deadLetters/browse';
import type { DeadLetterSummary, DeadLetter } from '../../../src/engine/deadLetters/deadLetter';
import type { Replayed } from '../../../src/engine/deadLetters/replay';
import { RedisClient } from '../../../src/base/redis/client';
import { CLI_PROGRAM, redisOf, runCli } from '../../support/clients/cli';
import { useServers } from '../../support/engine/world';
import { DEAD, makeDeadLetters, QUEUE, runAll } from '../../support/engine/deadLetters';
import { WAIT_LIMIT_MS } from '../../support/time/waitLimit';

const world = useServers();
beforeEach(async () => {
  await makeDeadLetters(world, [
    { task_id: 'a', tenant: 'red', error: 'No such page\nreason       done' },
    { task_id: 'b', error: 'bad \u001b[31mcolours\u0007' },
    { task_id: 'c' },
  ]);
});

/**
 * Runs a `dead-letters` command. `replay` also gets the Redis flags, because it checks which tasks are already done.
 */
const program = (command: string, ...args: string[]) =>
  runCli(
    ['dead-letters', command, QUEUE, ...args, ...(command === 'replay' ? redisOf(world) : [])],
    { env: { RABBITMQ_URL: world.vhostUrl, USER: 'bob' } },
  );

async function listed(...args: string[]): Promise<Browsed<DeadLetterSummary>> {
  const { code, out } = await program('list', '--json', ...args);
  expect(code).toBe(0);
  return JSON.parse(out) as Browsed<DeadLetterSummary>;
}

test('"dead-letters list" prints a table of dead letters and the total for each failure reason', async () => {
  const { deadLetters } = await listed();
  expect(deadLetters.map(({ task_id: id }) => id)).toEqual(['a', 'b', null]);
  const { code, out } = await program('list', '--limit', '2');
  expect(code).toBe(0);
  const [head, first, , more, reasons] = out.split('\n');
  expect(head?.split(/ {2,}/)).toEqual(['FAILED', 'ID', 'TASK KEY', 'REASON', 'MESSAGE']);
  const [{ failed_at: failedAt, id } = {}] = deadLetters;
  expect(first?.split(/ {2,}/)).toEqual([
    failedAt,
    id,
    'a',
    'execution_failed',
    'No such page reason done',
  ]);
  expect(out).toContain('bad �[31mcolours�');
  expect(more).toBe('... and 1 more (--limit)');
  expect(reasons).toBe('reason: 2 execution_failed, 1 not_json');
  expect(out).toMatch(/^3 of 3 dead letters$/m);
});

test('the CLI process exits once a replay has finished', async () => {
  // A pooled connection that was left open closes after 60 s, so make long timers last an hour.
  const slow = `const set = setTimeout;
    globalThis.setTimeout = (run, ms, ...args) => set(run, ms >= 45000 ? 3600000 : ms, ...args);`;
  const node = ['--import', `data:text/javascript,${encodeURIComponent(slow)}`];
  const { stdout } = await promisify(execFile)(
    process.execPath,
    [...node, CLI_PROGRAM, 'dead-letters', 'replay', QUEUE, '--key', 'a', ...redisOf(world)],
    { env: { ...process.env, RABBITMQ_URL: world.vhostUrl }, timeout: WAIT_LIMIT_MS },
  );
  expect(stdout).toContain('1 of 3 dead letters replayed');
});

test('dead-letters show prints a dead letter by ID, and fails for an unknown ID', async () => {
  const { deadLetters } = await listed('--error', 'no such');
  const id = deadLetters[0]?.id ?? '';
  const { out } = await program('show', id);
  for (const line of [
    'reason       execution_failed',
    'http_status  404',
    'No such page',
    '"tenant":"red"',
  ]) {
    expect(out).toContain(line);
  }
  // A line break in the error message must not produce a line that passes for a field printed by the CLI.
  expect(out.match(/^reason .*/gm)).toEqual(['reason       execution_failed']);
  const json = JSON.parse((await program('show', id, '--json')).out) as DeadLetter;
  expect(json).toMatchObject({ id, body: { task_id: 'a' } });
  expect(await program('show', 'x')).toEqual({
    code: 1,
    out: '',
    error: `Dead letter "x" not found in queue "${DEAD}". Try again if another process is reading the queue.\n`,
  });
});

test('dead-letters replay republishes only the selected dead letters, with --edit applied', async () => {
  const dry = await program('replay', '--all', '--dry-run');
  expect(dry.out).toMatch(/^3 of 3 dead letters would be replayed\.$/m);
  const edit = ['--edit', '{"ref": "page:2"}', '--rate', '100'];
  const { code, out } = await program('replay', '--tenant', 'red', ...edit, '--json');
  expect(code).toBe(0);
  expect(JSON.parse(out) as Replayed).toMatchObject({ looked_at: 3, replayed: 1 });
  const { settled, items } = await runAll(world);
  await settled(1);
  expect(items()).toMatchObject([{ task_id: 'a', ref: 'page:2' }]);
  const failed = await program('replay', '--all', '--to', 'nowhere', '--yes');
  expect(failed.code).toBe(1);
  expect(failed.out).toMatch(
    /^2 failed and remain in the queue\. First error: Queue ".*" does not exist/m,
  );
});

test('the audit log records each replay and discard with its user, filter and count', async () => {
  await program('replay', '--tenant', 'red', '--by', 'ada');
  await program('discard', '--all', ...redisOf(world));
  await program('discard', '--all', '--dry-run', ...redisOf(world));
  const redis = await RedisClient.open(world.redis, 'fail_fast');
  const acts = (await readAuditLog(redis, 10)).map(({ act }) => act);
  redis.close();
  expect(acts.reverse()).toEqual([
    expect.objectContaining({ act: 'replay', by: 'ada', queue: QUEUE, tenant: 'red', replayed: 1 }),
    { act: 'discard', by: 'bob', queue: QUEUE, discarded: 2 },
  ]);
});

test('dead-letters discard prints each dead letter that it deletes', async () => {
  const { code, out, error } = await program('discard', '--reason', 'execution_failed');
  expect(code).toBe(0);
  const printed = out
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line) as DeadLetter);
  expect(printed).toMatchObject([{ body: { task_id: 'a' } }, { body: { task_id: 'b' } }]);
  expect(error).toMatch(/^2 of 3 dead letters discarded\.$/m);
  expect((await listed()).deadLetters).toMatchObject([{ reason: 'not_json' }]);
});

test('Ctrl-C during a discard aborts it without deleting any dead letters', async () => {
  const stopping = new AbortController();
  const args = ['dead-letters', 'discard', QUEUE, '--all', ...redisOf(world)];
  const { code, error } = await runCli(args, {
    env: { RABBITMQ_URL: world.vhostUrl },
    out: () => stopping.abort(),
    stop: () => stopping.signal,
  });
  expect(code).toBe(1);
  expect(error).toMatch(/^Stopping\. The remaining dead letters stay in the queue\.$/m);
  expect(error).toMatch(/^0 of 1 dead letters discarded\.$/m);
  await world.plain.waitForDepth(DEAD, 3);
});

test.each([
  [['replay'], 1, '--all or a filter is required. Select dead letters'],
  [['discard', '--all', '--key', 'a'], 1, '--all cannot be combined with a filter. Select'],
  [['list', '--older-than', '5'], 2, "'5' is invalid. Use a number with a unit, such as 90s, 15m"],
  [['list', '--limit', '1.5'], 2, "'1.5' is invalid. Use a whole number."],
  [['replay', '--all', '--edit', '{x'], 2, "'{x' is invalid. Use JSON such as"],
  [['list', '--dead-queue', 'nowhere'], 1, 'Queue "nowhere" does not exist'],
])(
  'dead-letters %j exits with code %i and a helpful error',
  async ([command = '', ...args], expected, message) => {
    const { code, out, error } = await program(command, ...args);
    expect([code, out]).toEqual([expected, '']);
    expect(error).toContain(message);
    await world.plain.waitForDepth(DEAD, 3);
  },
);

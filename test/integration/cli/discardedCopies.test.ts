import { execFile } from 'node:child_process';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { gzipSync } from 'node:zlib';

import * as fc from 'fast-check';

import type { DeadLetterCopy } from '../../../src/engine/deadLetters/copy';
import { storePayload } from '../../../src/engine/payloads/payloads';
import { withRedis } from '../../../src/base/redis/client';
import { signerOf } from '../../../src/base/redis/signingKeys';
import { startServer } from '../../../src/server/server';
import { CLI_PROGRAM, redisOf, runCli } from '../../support/clients/cli';
import { DEAD, QUEUE } from '../../support/engine/deadLetters';
import { temporaryFolder } from '../../support/process/temporaryFolder';
import { useServers } from '../../support/engine/world';
import { ENV, newBrowser } from '../../support/clients/dashboardVisitor';

const world = useServers();
beforeEach(async () => await (await world.consume({ queue: QUEUE })).close());

const DISCARD = ['dead-letters', 'discard', QUEUE, '--all'];
const cli = (...args: string[]) => runCli(args, { env: { RABBITMQ_URL: world.vhostUrl } });
const copiesIn = (text: string) =>
  text
    .trimEnd()
    .split('\n')
    .map((line) => JSON.parse(line) as DeadLetterCopy);
const bytesOf = ({ original }: DeadLetterCopy) => Buffer.from(original.body_base64, 'base64');

/** Runs a shell script in which `"$@"` expands to the CLI command that discards all dead letters. */
function inShell(script: string, file = '') {
  const main = [process.execPath, CLI_PROGRAM, ...DISCARD];
  return promisify(execFile)('sh', ['-c', script, 'sh', ...main], {
    env: { ...process.env, RABBITMQ_URL: world.vhostUrl, FILE: file },
    maxBuffer: 2 ** 26,
  });
}

const CONTROL = /[\u0000-\u0009\u000b-\u001f\u007f-\u009f\u2028-\u202e\u2066-\u2069]/;
const unit = fc.oneof(
  fc.constantFrom(...'\u202a \u202e \u2066 \u2028 \u009b \u001b \u007f \ud83d \ude42'.split(' ')),
  fc.string({ unit: 'binary', minLength: 1, maxLength: 1 }),
);
const text = fc.string({ unit });
const key = fc.oneof(text, fc.constant('__proto__'));
const entries = fc.array(fc.tuple(key, fc.oneof(text, fc.jsonValue({ maxDepth: 1 }))));
const bodies = fc.oneof(
  entries.map((all) => Buffer.from(JSON.stringify(Object.fromEntries(all)))),
  text.map((one) => gzipSync(one)),
  fc.uint8Array().map((bytes) => Buffer.from(bytes)),
);

test('the output of discard preserves any message body byte for byte, and contains no control characters', async () => {
  const sent = await fc.sample(bodies, { seed: 7, numRuns: 150 });
  // The last message is larger than a pipe buffer, so it would be truncated if the process exited before flushing
  // stdout.
  sent.push(Buffer.from(JSON.stringify({ text: 'ä'.repeat(600_000) })));
  const headers = { phone: '\u202a+49\u202c', bytes: Buffer.from([0, 255]) };
  await Promise.all(sent.map((body) => world.plain.publish(DEAD, body, { headers })));
  const { stdout } = await inShell('"$@"');
  expect(CONTROL.exec(stdout)).toBeNull();
  const copies = copiesIn(stdout);
  expect(copies.map(bytesOf).map((bytes, at) => sent[at]?.equals(bytes))).not.toContain(false);
  expect(copies).toHaveLength(sent.length);
  const objects = copies.filter((copy) => bytesOf(copy).toString().startsWith('{"'));
  expect(objects.length).toBeGreaterThan(20);
  for (const copy of objects) expect(JSON.stringify(copy.body)).toBe(bytesOf(copy).toString());
  expect(copies[0]?.original).toMatchObject({
    headers: { phone: headers.phone, bytes: { '!': 'base64', value: 'AP8=' } },
    properties: { contentType: 'application/json' },
  });
  await world.plain.waitForDepth(DEAD, 0);
});

test('discard fails and deletes nothing if its output goes to a closed pipe or exceeds the file size limit', async () => {
  const folder = await temporaryFolder('discard');
  const file = join(folder.path, 'discarded.jsonl');
  try {
    await world.plain.publish(DEAD, { text: 'a '.repeat(400_000) });
    for (const output of ['| head -c 1', '> "$FILE"']) {
      // Set a file size limit that cuts the output off mid-line. `ulimit -f` counts blocks of 512 or 1,024 bytes,
      // depending on the shell.
      const script = `ulimit -f 1500; trap '' XFSZ; { "$@"; echo "exit $?" >&2; } ${output}`;
      const { stderr } = await inShell(script, file);
      expect(stderr).toMatch(/so nothing was discarded: .*(EPIPE|EFBIG).*\nexit 1\n$/);
      await world.plain.waitForDepth(DEAD, 1);
    }
    await inShell('"$@" > "$FILE"', file);
    expect(copiesIn(await readFile(file, 'utf8'))).toHaveLength(1);
    await world.plain.waitForDepth(DEAD, 0);
  } finally {
    await folder.remove();
  }
});

test('the CLI and the dashboard export the JSON numbers in a dead letter exactly as they were sent', async () => {
  const numbers = '[1.0,1e400,-0,0.12345678901234567890123]';
  const body = `{"id": 9007199254740993, "n": ${numbers}, "callback_url": "https://a.example/?token=1"}`;
  await world.plain.publish(DEAD, body, { messageId: 'a' });
  const env = { ...ENV, AGENT_SWARM_VIEWER_PASSWORD: 'only looking' };
  const server = await startServer({
    broker: world.broker,
    redis: world.redis,
    env,
    listen: { host: '127.0.0.1', port: 0 },
    page: { name: '', editorUrl: '', readOnly: false, logAct: () => undefined },
    log: () => undefined,
  });
  const download = async (secret = ENV.AGENT_SWARM_PASSWORD) => {
    const visit = newBrowser();
    await visit(`${server.url}/login`, { name: 'ada', secret });
    return await (await visit(`${server.url}/download?queue=${QUEUE}`)).text();
  };
  const outputs: string[] = [];
  try {
    outputs.push(await download('only looking'), await download());
  } finally {
    await server.close();
  }
  outputs.push((await cli('dead-letters', 'show', QUEUE, 'a', '--json')).out);
  outputs.push((await cli(...DISCARD)).out);
  const shown = `{"id":"9007199254740993","n":${numbers},"callback_url":"https://a.example/?token=***"}`;
  for (const output of outputs) expect(output).toContain(shown);
  const originals = outputs
    .map((output) => JSON.parse(output) as DeadLetterCopy)
    .map((copy) => ('original' in copy ? bytesOf(copy).toString() : undefined));
  expect(originals).toEqual([undefined, body, undefined, body]);
});

test('discard exports the stored payload of a signed message, and warns about a payload that it cannot export', async () => {
  const value = { text: 'stored \u202e' };
  const { claim, signed } = await withRedis(world.redis, async (redis) => {
    const { claim } = await storePayload(redis, { kind: 'json', value });
    const signed = (await signerOf(redis).ready()).sign({
      exchange: '',
      routingKey: DEAD,
      messageId: 'signed',
      properties: {},
      body: Buffer.from(JSON.stringify({ task_id: 'a', intent: 'x', data_claim: claim })),
      headers: { 'x-swarm-claims': claim, 'x-swarm-queue': QUEUE },
    });
    return { claim, signed };
  });
  await world.plain.publish(DEAD, signed.body, { messageId: 'signed', headers: signed.headers });
  await world.plain.publish(DEAD, {}, { messageId: 'plain', headers: { 'x-swarm-claims': claim } });
  const { out, error } = await cli(...DISCARD, ...redisOf(world));
  expect(copiesIn(out).map(({ original }) => original.payloads)).toEqual([
    { [claim]: { content_type: 'application/json', value } },
    { [claim]: null },
  ]);
  expect(error).toContain(`The copy of plain is missing the payload ${claim}`);
});

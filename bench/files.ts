/**
 * Sends a list of files through Run in Parallel and back, in a real n8n in regular mode (files on disk) and in queue mode
 * (files in PostgreSQL, one worker). Each list gets a new n8n, so that the peak memory is its own.
 *
 * The parent reads the files from a folder, and the worker returns each file unchanged. The time is that of the parent's
 * execution. Afterwards each file on Done is downloaded and compared. The retention is then cut short by deleting the
 * payloads from Redis, as their TTL would, and the copies that n8n's file store still has of them are counted.
 *
 * Arguments: --few 20 --many 200 (files) --size 5 (MB) --modes single,queue --json (print only the result)
 */
import { createHash, randomBytes } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';

import { DAY_MS, MINUTE_MS } from '../src/base/core/time';
import { ROWS, startSwarmWorld } from '../test/support/n8n/swarmWorld';
import { builtIn, draft, inTurn, nodesOf, publish } from '../test/support/nodes/workflowNodes';
import { peakMemory } from '../test/support/process/childProcess';
import { n8nVersion } from '../test/support/process/programs';
import { startOwning } from '../test/support/process/owned';
import { runMain } from '../test/support/process/runMain';
import { temporaryFolder } from '../test/support/process/temporaryFolder';
import { startPostgres } from '../test/support/servers/postgres';
import { parallelNode } from '../test/support/workflows/editorRuns';
import {
  countStored,
  download,
  itemsOf,
  passRetention,
  publishUpload,
} from '../test/support/workflows/files';
import { machine, readOptions, rounded } from './shared/benchmark';

type Mode = 'single' | 'queue';

const { few, many, size, modes, say } = readOptions({
  few: 20,
  many: 200,
  size: 5,
  modes: 'single,queue',
});

const hashOf = (content: Buffer): string => createHash('sha256').update(content).digest('hex');

/** Writes random files, and returns their hashes by name. */
async function writeFiles(folder: string, count: number): Promise<Map<string, string>> {
  const hashes = new Map<string, string>();
  for (let at = 0; at < count; at += 1) {
    const content = randomBytes(size * 1_000_000);
    hashes.set(`${at}.bin`, hashOf(content));
    await writeFile(join(folder, `${at}.bin`), content);
  }
  return hashes;
}

const setUp = (mode: Mode) =>
  startOwning(async (resources) => {
    const folder = await temporaryFolder('files');
    resources.onStop(() => folder.remove());
    const postgres = mode === 'queue' ? await resources.own(startPostgres()) : undefined;
    const env = { N8N_RESTRICT_FILE_ACCESS_TO: folder.path };
    const world = await resources.own(startSwarmWorld({ mode, postgres, env, headless: true }));
    return { folder: folder.path, postgres, world, stop: () => resources.stop() };
  });

async function measure(mode: Mode, count: number) {
  const { folder, postgres, world, stop } = await setUp(mode);
  try {
    const hashes = await writeFiles(folder, count);
    const node = nodesOf(world.credentials, world.witness.url);
    const worker = [node.trigger('files', ROWS), builtIn('Return', 'noOp', 1)];
    await publish(world.n8n, draft('Worker', worker, inTurn('Trigger', 'Return')));
    const parent = await publishUpload(world, 'Parent', [
      builtIn('Read', 'readWriteFile', 1, { fileSelector: join(folder, '*.bin'), options: {} }),
      parallelNode(world.credentials, 'files'),
    ]);
    const startedAt = Date.now();
    await parent.send({});
    const execution = await parent.ended(20 * MINUTE_MS);
    const seconds = (new Date(execution.stoppedAt ?? '').getTime() - startedAt) / 1000;
    const peak = await peakMemory(world.n8n.pid(mode === 'queue' ? 'worker0' : 'main'));
    const mainPeak = await peakMemory(world.n8n.pid('main'));
    let intact = 0;
    for (const { binary: { data: file } = {} } of itemsOf(execution, 'Run in Parallel'))
      if (file && hashes.get(file.fileName ?? '') === hashOf(await download(world, file)))
        intact += 1;
    await passRetention(world, 10 * MINUTE_MS);
    const results = await countStored(world.n8n, postgres, 'package');
    await passRetention(world, 3 * DAY_MS);
    return {
      files: count,
      intact,
      seconds: rounded(seconds),
      peak_memory_mb: Math.max(peak, mainPeak),
      copies_after_tasks: results,
      copies_after_results: await countStored(world.n8n, postgres, 'package'),
    };
  } finally {
    await stop();
  }
}

async function main(): Promise<void> {
  const result: Record<string, unknown> = {};
  for (const mode of modes.split(',') as Mode[]) {
    const runs = [await measure(mode, few), await measure(mode, many)];
    for (const run of runs) say(`${mode}: ${JSON.stringify(run)}`);
    result[mode] = runs;
  }
  const settings = { size_mb: size, n8n: n8nVersion(), ...machine() };
  console.log(JSON.stringify({ bench: 'files', settings, ...result }));
}

runMain(main);

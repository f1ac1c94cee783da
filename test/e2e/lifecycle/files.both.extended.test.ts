import { randomBytes } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';

import { MODE } from '../../support/n8n/mode';
import { ROWS } from '../../support/n8n/swarmWorld';
import { useOwnN8n } from '../../support/n8n/useOwnN8n';
import { builtIn, nodesOf } from '../../support/nodes/workflowNodes';
import { temporaryFolder } from '../../support/process/temporaryFolder';
import { type Postgres, startPostgres } from '../../support/servers/postgres';
import { runCli } from '../../support/clients/cli';
import { eventually } from '../../support/time/until';
import {
  asFound,
  countStored,
  outputWithFiles,
  passRetention,
  publishLine,
  publishUpload,
  UNSAVED,
  upload,
} from '../../support/workflows/files';
import { readTask } from '../../support/workflows/shapes';

/* n8n's pruning runs about once a second here, and deletes the executions that are not saved, with their files. */

const MB = 1_000_000;
const DAY_MS = 86_400_000;

let postgres: Postgres | undefined;
let folder: Awaited<ReturnType<typeof temporaryFolder>>;
let isRepaired = false;
const world = useOwnN8n(async () => ({
  workers: 1,
  postgres: MODE === 'queue' ? (postgres = await startPostgres()) : undefined,
  env: {
    EXECUTIONS_DATA_HARD_DELETE_BUFFER: '0',
    EXECUTIONS_DATA_PRUNE_HARD_DELETE_INTERVAL: '0.02',
    EXECUTIONS_DATA_PRUNE: 'true',
    N8N_RESTRICT_FILE_ACCESS_TO: (folder = await temporaryFolder('uploads')).path,
  },
  witness: { answer: () => (isRepaired ? 200 : 503) },
}));
afterAll(() => Promise.all([postgres?.stop(), folder?.remove()]));

const nodes = () => nodesOf(world.credentials, world.witness.url);

const stored = (whose: 'package' | 'executions') => countStored(world.n8n, postgres, whose);

test("files of 0 bytes, 10 MB and 100 MB are intact after a retry, a restart, a replay and n8n's pruning", async () => {
  const node = nodes();
  const files = [0, 10, 100].map((size) =>
    upload(`${size}.bin`, randomBytes(size * MB), 'application/octet-stream', 'data'),
  );
  const check = node.effect('check-{{ $binary.data.fileName }}', '{}');
  const trigger = node.trigger('sizes', {
    ...ROWS,
    maxAttempts: 2,
    initialBackoffSeconds: 0.1,
    retryFrom: 'trigger',
  });
  const again = builtIn('Return', 'set', 3.4, {
    assignments: {
      assignments: [
        { id: 'a', name: 'data', type: 'binary', value: "={{ $('Trigger').item.binary.data }}" },
      ],
    },
    options: {},
  });
  await publishLine(world, 'Worker', [trigger, check, again], UNSAVED);
  const form = { queue: 'sizes', deduplicateBy: 'task_id', taskId: '={{ $binary.data.fileName }}' };
  const read = builtIn('Read', 'readWriteFile', 1, {
    fileSelector: join(folder.path, '*.bin'),
    options: {},
  });
  const sender = await publishUpload(
    world,
    'sizes',
    [read, node.task('Dispatch', 'dispatch', form)],
    UNSAVED,
  );
  const before = await stored('executions');
  for (const { name, content } of files) await writeFile(join(folder.path, name), content);
  await sender.send({});
  const allAre = (state: string) =>
    eventually(async () => {
      for (const { name } of files)
        expect(await readTask(world, 'sizes', name)).toMatchObject({ state });
    });
  await allAre('dead_lettered');
  await eventually(async () => expect(await stored('executions')).toBe(before));
  expect(await stored('package')).toBe(3);
  const doctor = await runCli([
    'doctor',
    '--prefix',
    world.keys.prefix,
    '--redis',
    world.redisServer.url,
  ]);
  expect(doctor.out).toContain("Files use 104.9 MiB of n8n's file store, in 3 payloads.");

  await world.n8n.kill('main');
  await world.n8n.restart('main');
  if (MODE === 'queue') await world.n8n.restart('worker0');
  isRepaired = true;
  const replays = await publishUpload(world, 'replay', [
    node.task('Replay', 'replay', { resource: 'deadLetter', queue: 'sizes', deadLetters: 'all' }),
  ]);
  expect((await replays.run([], { go: '1' })).status).toBe('success');
  await allAre('done');

  const names = builtIn('Names', 'set', 3.4, {
    mode: 'raw',
    jsonOutput: JSON.stringify({ key: files.map(({ name }) => name) }),
  });
  const split = builtIn('Split', 'splitOut', 1, { fieldToSplitOut: 'key' });
  const reader = await publishUpload(world, 'read', [
    names,
    split,
    node.task('Get', 'get', { task: 'key', queue: 'sizes' }),
  ]);
  const found = await outputWithFiles(world, await reader.run([], { go: '1' }), 'Get');
  expect(found.map(([, one]) => one)).toEqual(files.map((file) => asFound(file)));

  await passRetention(world, 10 * 60_000);
  expect(await stored('package')).toBe(3);
  await passRetention(world, 3 * DAY_MS);
  expect(await stored('package')).toBe(0);
});

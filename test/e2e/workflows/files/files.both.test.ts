import { randomBytes } from 'node:crypto';

import { ROWS } from '../../../support/n8n/swarmWorld';
import { useSharedN8n } from '../../../support/n8n/useSharedN8n';
import { builtIn, draft, inTurn, publish } from '../../../support/nodes/workflowNodes';
import { parallelNode } from '../../../support/workflows/editorRuns';
import {
  asFound,
  itemsOf,
  outputWithFiles,
  passRetention,
  publishUpload,
  splitFiles,
  upload,
} from '../../../support/workflows/files';

const world = useSharedN8n();
const { node } = world;

const DAY_MS = 86_400_000;

test("each item's file arrives at the worker, Done has the worker's files, and Failed keeps the input's", async () => {
  const report = builtIn('Report', 'code', 2, {
    jsCode: `
      const [[field, file]] = Object.entries($input.first().binary);
      if (file.fileName === 'bad.pdf') throw new Error('unreadable');
      const made = await this.helpers.prepareBinaryData(Buffer.from('about ' + field), 'report.txt', 'text/plain');
      return [{ json: { read: file.fileName }, binary: { [field]: file } }, { json: $input.first().json, binary: { made } }];`,
  });
  const worker = [node.trigger('read', { ...ROWS, maxAttempts: 1 }), report];
  // n8n deletes the files of an execution that it does not save.
  await publish(
    world.n8n,
    draft('Worker', worker, inTurn('Trigger', 'Report'), { saveDataSuccessExecution: 'none' }),
  );
  const list = await publishUpload(world, 'list', [
    splitFiles,
    parallelNode(world.credentials, 'read'),
  ]);
  const files = [
    upload('Prüfbericht (1).pdf', randomBytes(3_000_000), 'application/pdf', 'a'),
    upload('bad.pdf', 'not a PDF', 'application/pdf', 'b'),
    upload('photo.png', randomBytes(10), 'image/png', 'c'),
  ] as const;
  const execution = await list.run(files);

  const madeFor = (field: string) =>
    asFound(upload('report.txt', `about ${field}`, 'text/plain', 'made'));
  const done = [
    [{ read: files[0].name }, asFound(files[0])],
    [{}, madeFor('a')],
    [{ read: files[2].name }, asFound(files[2])],
    [{}, madeFor('c')],
  ];
  expect(await outputWithFiles(world, execution, 'Run in Parallel')).toEqual(done);
  // In database mode, n8n does not let the editor download a webhook's own files.
  const binary = itemsOf(execution, 'Split')[1]?.binary;
  expect(itemsOf(execution, 'Run in Parallel', 1)).toMatchObject([
    { json: { error: expect.stringContaining('unreadable') }, binary },
  ]);

  const folders = () => world.keys.client.hlen(`${world.keys.prefix}:1:{files}:folders`);
  await passRetention(world, 10 * 60_000);
  expect(await folders()).toBe(3);
  await passRetention(world, 5 * DAY_MS);
  // Only the dead letter still needs its file, and the execution's own copies do not depend on any payload.
  expect(await folders()).toBe(1);
  expect(await outputWithFiles(world, execution, 'Run in Parallel')).toEqual(done);
});

import { MODE } from '../../support/n8n/mode';
import { ROWS } from '../../support/n8n/swarmWorld';
import { useOwnN8n } from '../../support/n8n/useOwnN8n';
import { builtIn, type NodeDraft, nodesOf } from '../../support/nodes/workflowNodes';
import { type Postgres, startPostgres } from '../../support/servers/postgres';
import { eventually } from '../../support/time/until';
import {
  countStored,
  passRetention,
  publishLine,
  publishUpload,
  UNSAVED,
} from '../../support/workflows/files';
import { readTask } from '../../support/workflows/shapes';

/* Without pruning, n8n deletes an execution that it does not save at once, and its files with it. */

let postgres: Postgres | undefined;
const world = useOwnN8n(async () => ({
  workers: 1,
  postgres: MODE === 'queue' ? (postgres = await startPostgres()) : undefined,
  env: { EXECUTIONS_DATA_PRUNE: 'false' },
  witness: { answer: (key, count) => (key.startsWith('fails') && count === 1 ? 503 : 200) },
}));
afterAll(() => postgres?.stop());

const nodes = () => nodesOf(world.credentials, world.witness.url);

const stored = (whose: 'package' | 'executions') => countStored(world.n8n, postgres, whose);

test.each([
  ['separate', {}, (from: string, field: string) => `$('${from}').item.binary.${field}`],
  [
    'combined',
    { binaryMode: 'combined' },
    (from: string, field: string) => `$('${from}').item._files.${field}`,
  ],
])(
  'a retry in %s binary mode has the files of finished steps, whose execution n8n has deleted',
  async (mode, settings, fileOf) => {
    const node = nodes();
    const charge = node.effect(`charge-${mode}`, '{}');
    const asFile = {
      response: { response: { responseFormat: 'file', outputPropertyName: 'receipt' } },
    };
    const send = (name: string, key: string, file: string): NodeDraft =>
      builtIn(name, 'httpRequest', 4.2, {
        ...{
          method: 'POST',
          url: `${world.witness.url}/effects/${key}-${mode}`,
          sendBody: true,
          options: {},
        },
        ...{ contentType: 'binaryData', inputDataFieldName: `={{ ${file} }}` },
      });
    await publishLine(
      world,
      'Worker',
      [
        node.trigger(mode, { ...ROWS, initialBackoffSeconds: 2, backoffMultiplier: 1 }),
        builtIn('Keep', 'noOp', 1),
        { ...charge, name: 'Charge', parameters: { ...charge.parameters, options: asFile } },
        send('Receipt', 'fails', fileOf('Charge', 'receipt')),
        send('Input', 'input', fileOf('Keep', 'data')),
      ],
      { ...settings, ...UNSAVED },
    );
    const dispatch = node.task('Dispatch', 'dispatch', {
      queue: mode,
      deduplicateBy: 'task_id',
      taskId: 'a',
    });
    const sender = await publishUpload(world, mode, [dispatch], UNSAVED);
    await sender.send({ body: 'the order', headers: { 'content-type': 'application/pdf' } });
    await eventually(async () =>
      expect((await readTask(world, mode, 'a')).state).toMatch(/done|dead/),
    );

    const receipt = JSON.stringify({ key: `charge-${mode}`, count: 1 });
    const bodies = (key: string) => world.witness.bodies(`${key}-${mode}`);
    expect([bodies('charge').length, bodies('fails'), bodies('input')]).toEqual([
      1,
      [receipt, receipt],
      ['the order'],
    ]);
    // The trigger releases the task's file only after it has recorded the task as done.
    await eventually(async () => {
      await passRetention(world, 2 * 3_600_000);
      expect(await stored('package')).toBe(0);
    });
  },
);

import { ROWS } from '../../../support/n8n/swarmWorld';
import { draft, inTurn, type NodeDraft } from '../../../support/nodes/workflowNodes';
import { parallelNode, rowsNode, runInEditor } from '../../../support/workflows/editorRuns';
import { post, retrySteps } from '../../../support/workflows/retrySteps';
import type { Flow } from '../../../support/workflows/shapes';
import { core } from '../../../support/workflows/shapes/flow';
import { editAndPublish } from '../../../support/workflows/shapes/publishedShape';

const { world, worker, node } = retrySteps();

const LEAD = { company: 'Oak' };
const save = (made: Flow, value: string) =>
  made.append(post(made, 'Save', [], `={{ { value: ${value} } }}`));

async function createList(queue: string, sender: NodeDraft, ...next: NodeDraft[]) {
  await world.plain.waitForConsumers(queue, 1);
  const nodes = [node.start(), rowsNode([LEAD]), sender, ...next];
  const links = inTurn(...nodes.map(({ name }) => name));
  return (await world.n8n.api.createWorkflow(draft(`${queue} list`, nodes, links))).id;
}

test.concurrent(
  'a test sends nothing to a broken worker, and runs as soon as the correction is published',
  async () => {
    const flow = await worker('broken', (made) => save(made, '$json.data.company'), {
      trigger: ROWS,
    });
    const senders = [
      parallelNode(world.credentials, 'broken'),
      node.task('Dispatch', 'dispatch', { queue: 'broken' }),
    ];
    const [list = '', dispatch = ''] = await Promise.all(
      senders.map((one) => createList('broken', one)),
    );
    for (const id of [list, dispatch]) {
      expect((await runInEditor(world.n8n, id)).error).toBe(
        'No task was sent: "Save" reads $json.data.company, but the trigger outputs the item itself, and not under data. Write $json.company instead.',
      );
    }
    expect(world.n8n.logs()).toContain('queue "broken": "Save" reads $json.data.company');

    await editAndPublish(world, flow.id, 'Save', { jsonBody: '={{ { value: $json.company } }}' });
    const { error, hints } = await runInEditor(world.n8n, list);
    expect([error, hints('Run in Parallel')]).toEqual([undefined, ['1 done']]);
    expect(flow.bodies('Save')).toEqual(['{"value":"Oak"}']);
  },
);

test.concurrent.each<[string, (flow: Flow) => unknown, string]>([
  [
    'an expression',
    (made) => save(made, "$('Settings').item.json.tone"),
    '"Settings" does not run in a task',
  ],
  [
    'code',
    (made) => made.append(core('Code', 'code', 2, { jsCode: "return $('Settings').all();" })),
    '"Settings" does not run in a task',
  ],
  [
    'a file',
    (made) => made.append(core('Read', 'extractFromFile', 1, { operation: 'pdf' })),
    'needs a file',
  ],
])('a task is not retried if %s reads what no task has', async (name, build, message) => {
  const flow = await worker(
    name.replace(' ', '-'),
    (made) => [build(made), made.place(core('Settings', 'set', 3.4))],
    { trigger: ROWS },
  );
  const { reason, history, error } = await flow.run();
  const retries = history.filter(({ event }) => event === 'retry_scheduled');
  expect([reason, retries, error]).toEqual([
    'execution_failed',
    [],
    expect.stringContaining(message),
  ]);
});

test.concurrent('an unchanged write-back after Done erases nothing', async () => {
  const answer = core('Answer', 'set', 3.4, { mode: 'raw', jsonOutput: '{"output": "Yes"}' });
  await worker('write-back', (made) => made.append(answer), { trigger: ROWS });
  for (const [version, value, remedy] of [
    [4, '$json.output', 'Write $json.result.output instead.'],
    [5, '$json.result.output', 'Write $json.output instead.'],
  ] as const) {
    const write = node.effect('erased', `={{ { value: ${value} } }}`);
    const id = await createList(
      'write-back',
      parallelNode(world.credentials, 'write-back', {}, version),
      write,
    );
    expect((await runInEditor(world.n8n, id)).error).toContain(remedy);
  }
  expect(world.witness.bodies('erased')).toEqual([]);
});

import { textOf } from '../../../support/data/pages';
import { ROWS } from '../../../support/n8n/swarmWorld';
import { useSharedN8n } from '../../../support/n8n/useSharedN8n';
import {
  builtIn,
  draft,
  inTurn,
  type NodeDraft,
  publish,
} from '../../../support/nodes/workflowNodes';
import { parallelNode, rowsNode, runInEditor } from '../../../support/workflows/editorRuns';
import {
  type Edit,
  EDITS,
  EXPRESSIONS,
  repeatPrompt,
  runConversion,
} from '../../../support/workflows/loopConversion';

// Follows docs/guides/convert-a-loop.md, and forgets each of its steps in turn.

const paid: string[] = [];
const world = useSharedN8n({
  provider: { answer: (request) => (paid.push(request.text), repeatPrompt(request)) },
});
beforeEach(() => void paid.splice(0));

test('the guide has the expressions of this test', () => {
  const { data, tone, id } = EXPRESSIONS;
  const guide = textOf('docs/guides/convert-a-loop.md');
  for (const text of [data, tone.before, tone.after, id.before, id.after])
    expect(guide).toContain(text);
});

test.each([
  ['the loop', []],
  ['the converted loop', EDITS],
] as const)('%s writes every row', async (name, edits) => {
  const outcome = await runConversion(world, world.openAi, name.replaceAll(' ', '-'), edits);
  expect([outcome, paid.length]).toEqual([{ error: undefined, right: 3, wrong: 0 }, 3]);
});

test.each<[Edit, string]>([
  ['enter its queue', 'Queue'],
  ['add the setting to Data', `set Data to ${EXPRESSIONS.data}`],
  ['add the trigger', "Publish the worker's workflow first"],
  ["enter the trigger's queue", "Publish the worker's workflow first"],
  ['connect the trigger', '"AI Agent" has no input'],
  ['change the setting in the prompt', '"AI Agent" reads "Settings"'],
  ["change the row's ID in the write-back", '"Save Summary" reads "Get Rows"'],
  ['publish', "Publish the worker's workflow first"],
])('forgetting to %s is an error before anything is paid or written', async (edit, error) => {
  const edits = EDITS.filter((other) => other !== edit);
  const outcome = await runConversion(world, world.openAi, `forgot-${EDITS.indexOf(edit)}`, edits);
  expect([outcome, paid]).toEqual([
    { error: expect.stringContaining(error), right: 0, wrong: 0 },
    [],
  ]);
});

test('forgetting to delete the loop is an error before anything is written', async () => {
  const outcome = await runConversion(world, world.openAi, 'left-loop', EDITS.slice(1));
  expect(outcome).toEqual({ error: expect.any(String), right: 0, wrong: 0 });
});

async function runOnRows(sender: NodeDraft) {
  const nodes = [world.node.start(), rowsNode([{ n: 1 }, { n: 2 }, { n: 3 }]), sender];
  const list = draft(sender.name, nodes, inTurn('Start', 'Rows', sender.name));
  const { id } = await world.n8n.api.createWorkflow(list);
  const { error, output } = await runInEditor(world.n8n, id);
  expect(error).toBeUndefined();
  return output(sender.name);
}

test('a sub-workflow with the trigger beside its own serves Run in Parallel and its other callers', async () => {
  const { node, n8n, plain, credentials } = world;
  const nodes = [
    builtIn('Called', 'executeWorkflowTrigger', 1.1, { inputSource: 'passthrough' }),
    node.trigger('both', ROWS),
    builtIn('Input', 'noOp', 1),
    builtIn('Double', 'set', 3.4, {
      mode: 'raw',
      jsonOutput: "={{ { twice: $('Input').item.json.n * 2 } }}",
    }),
  ];
  const links = [...inTurn('Called', 'Input', 'Double'), ...inTurn('Trigger', 'Input')];
  const { id } = await publish(n8n, draft('both', nodes, links));
  await plain.waitForConsumers('both', 1);
  const doubled = [2, 4, 6].map((twice) => ({ twice }));
  expect(await runOnRows(node.call(id))).toEqual(doubled);
  expect(await runOnRows(parallelNode(credentials, 'both'))).toEqual(doubled);
});

test('the recipe that replaces a pacing Wait node sends one task every ten minutes', async () => {
  const delay = '{{ $itemIndex * 10 * 60 }}';
  expect(textOf('docs/guides/send-tasks.md')).toContain(delay);
  await world.plain.declare('paced');
  const options = { delaySeconds: `=${delay}` };
  const sent = await runOnRows(
    world.node.task('Dispatch', 'dispatch', { queue: 'paced', options }),
  );
  const minutesUntil = (time: unknown) =>
    Math.round((Date.parse(time as string) - Date.now()) / 600_000) * 10;
  expect(sent.map(({ due_at: due }) => due && minutesUntil(due))).toEqual([undefined, 10, 20]);
  await world.plain.waitForDepth('paced', 1);
});

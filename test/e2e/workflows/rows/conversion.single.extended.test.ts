import { textOf } from '../../../support/data/pages';
import { useSharedN8n } from '../../../support/n8n/useSharedN8n';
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

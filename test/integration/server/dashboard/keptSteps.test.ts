import { redisOf, runCli } from '../../../support/clients/cli';
import { hiddenFieldsOf, unescaped } from '../../../support/clients/dashboardVisitor';
import { report } from '../../../support/engine/groups';
import {
  deadLetterWithSteps,
  failAfterSteps,
  REJECTED,
  startJournaledQueue,
  write,
} from '../../../support/engine/journals';
import { useServers } from '../../../support/engine/world';
import { controlsOf, LATE, untilSettled } from '../../engine/consumer/controls';
import { dashboardsOf } from './dashboards';

const world = useServers();
const open = dashboardsOf(world);
const { record } = controlsOf(world);

const TASK = 'task?queue=work&key=a';
const CONFIRM = 'act?queue=work&kind=replay';
const ROWS = [
  'Find Customer No 1 run',
  'Create Order in Orders Yes 1 run',
  'Write Mail No 1 run only after an outage, a limit or a crash',
  'Fetch Prices No 2 items only after an outage, a limit or a crash',
].join(' ');

const cli = async (...flags: string[]) =>
  (await runCli(['task', 'a', ...flags, ...redisOf(world)])).out;
const checkedIn = (html: string) => /name="start" value="(\w*)" checked/.exec(html)?.[1];

test("the task's screen and the CLI's text name the kept steps of a retrying task, and the JSON does not", async () => {
  const queue = await startJournaledQueue(world, LATE);
  const { journal, fail } = await queue.start();
  await failAfterSteps(journal);
  const ada = await open();
  expect(await ada.read(TASK)).not.toContain('Kept steps');
  await fail();
  await untilSettled(queue, 'retried');
  const outlook = 'The next attempt continues, and repeats no finished write.';
  expect(await ada.read(TASK)).toContain(`Kept steps ${outlook} Node Writes Kept ${ROWS}`);
  expect(await cli()).toContain(
    `  kept steps: "Find Customer" (1 run), "Create Order" in "Orders" (1 run); only after an outage, a limit or a crash: "Write Mail" (1 run), "Fetch Prices" (2 items)\n  ${outlook}\n`,
  );
  expect(await cli('--json')).not.toMatch(/kept|Find Customer/i);
});

test.each([
  ['ran under Failed Node', { rule: 'failed_node' }, false, 'only after an outage or a limit'],
  ['has reported Fail', {}, true, 'starts over, because the workflow ended the attempt itself'],
  ['stores no input', { gap: 'not_stored' }, false, 'may repeat, because Store Input is off'],
] as const)(
  'for a retrying task that %s, the screen and the CLI say that steps can repeat',
  async (_what, setup, isAsked, text) => {
    const queue = await startJournaledQueue(world, LATE);
    const { journal, item, fail } = await queue.start('a', setup);
    await failAfterSteps(journal);
    await report(world, item, { kind: 'fail', error: { name: 'Error', message: 'no' }, isAsked });
    await fail();
    await untilSettled(queue, 'retried');
    for (const shown of [await (await open()).read(TASK), await cli()]) {
      expect(shown).toContain(text);
      expect(shown).not.toContain('repeats no finished write');
    }
  },
);

test.each([
  ['last_write', 'continues'],
  ['failed_node', 'starts over'],
] as const)(
  'for a dead letter under %s, the screen, the confirmation and the CLI say that a replay %s',
  async (rule, verb) => {
    await deadLetterWithSteps(world, await startJournaledQueue(world), 'a', { rule });
    const ada = await open();
    const [screen, confirmation] = [await ada.read(TASK), await ada.read(CONFIRM)];
    for (const text of [screen, confirmation, await cli()])
      expect(text).toContain(`By default, a replay ${verb}`);
    for (const text of [screen, confirmation]) expect(text).toContain(ROWS);
    expect(confirmation).toContain(`Automatic This task ${verb}.`);
    expect(checkedIn(await ada.html(CONFIRM))).toBe('');
  },
);

test("a dead letter shows its steps after its task's record has expired, but never those of a later task", async () => {
  const queue = await startJournaledQueue(world, LATE);
  await deadLetterWithSteps(world, queue);
  const ofDeadLetter = `${TASK}&id=${(await record('a')).deadLetterId}`;
  await world.keys.client.del(...(await world.keys.tasks()));
  const ada = await open();
  expect(await ada.read(ofDeadLetter)).toContain(ROWS);

  const later = await queue.start('a', {}, { corrected: true });
  await later.fail();
  await untilSettled(queue, 'retried');
  expect(await ada.read(TASK)).not.toContain('Kept steps');
  expect(await cli()).not.toContain('kept steps');

  await controlsOf(world).retry('a');
  const { journal, fail } = await queue.next();
  await write(journal, 'Own Step');
  await fail(REJECTED);
  await queue.deadLettered(2);
  expect(await ada.read(TASK)).toContain('Own Step');
  expect(await ada.read(ofDeadLetter)).not.toContain('Kept steps');
});

test('the confirmation says that a task without a journal starts over, and Discard offers no start', async () => {
  await deadLetterWithSteps(world, await startJournaledQueue(world), 'a', false);
  const ada = await open();
  expect(await ada.read(CONFIRM)).toContain('starts over, because none of its steps are stored');
  expect(await ada.html('act?queue=work&kind=discard')).not.toContain('name="start"');
});

test('after Try one first, Replay the others preselects the same start', async () => {
  const queue = await startJournaledQueue(world);
  for (const id of ['a', 'b', 'c']) await deadLetterWithSteps(world, queue, id);
  const ada = await open();
  expect(await ada.read(CONFIRM)).not.toContain('Kept steps');
  const form = { ...hiddenFieldsOf(await ada.html(CONFIRM), 'act'), start: 'start_over' };
  const progress = await ada.send('act', { ...form, count: '1' });
  await ada.sees(progress, 'Replay the others');
  const [, others = ''] = /href="(act\?[^"]+)"/.exec(await ada.html(progress)) ?? [];
  expect(checkedIn(await ada.html(unescaped(others)))).toBe('start_over');
});

test('the advice for a task that cannot continue is to replay it from the start', async () => {
  const queue = await startJournaledQueue(world);
  const { journal, item, fail } = await queue.start();
  await failAfterSteps(journal);
  await report(world, item, { kind: 'dead_letter', reason: 'cannot_continue', message: 'Edited' });
  await fail();
  await queue.deadLettered();
  const ada = await open();
  for (const path of [TASK, ''])
    await ada.sees(path, 'If the finished writes may run again, replay the task from the start.');
  expect(await ada.read(CONFIRM)).toMatch(/1 task could not continue .* Choose Start over/);
});

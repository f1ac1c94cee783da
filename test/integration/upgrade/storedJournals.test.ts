import { text } from 'node:stream/consumers';

import * as engine from '../../../src';
import { readRepair } from '../../../src/engine/deadLetters/repairs';
import { readFileTotals } from '../../../src/engine/payloads/fileSweep';
import * as internals from '../../../src/internal';
import { clientOf, INSTALLATION, itemsOf, runOf } from '../../support/engine/engineClient';
import { expirePayloadsSoon, MemoryFileStore } from '../../support/engine/files';
import { childrenOf } from '../../support/engine/groups';
import { SECRET } from '../../support/engine/journals';
import { TestHost } from '../../support/engine/world';
import { releasesSince } from '../../support/releases/release';
import {
  DASHBOARD_URL,
  FAILED_STEP,
  JOURNALS_SINCE,
  type ListEntry,
  LISTS,
  MAIL,
  MISTAKE,
  RECEIPT_ID,
  sendList,
  TRIGGERS,
  WORKER,
} from '../../support/releases/scenes/journalScene';
import { eventually } from '../../support/time/until';
import { printedByBothClis } from './printedByCli';
import { recordedDataOf } from './recordedData';

/*
 * The current engine must finish the work that a release left behind, as recorded by `test/support/releases/scenes/journalScene.ts`.
 * The tests assert what the stored data means, not how it is stored.
 */

const namesOf = (host: TestHost) => itemsOf(host).map(({ ref, task_id }) => ref ?? task_id);

/** Enters a run that a person has started in the editor. Only the execution 104 is still live. */
const continueInEditor = (redis: internals.RedisClient, run: ListEntry) =>
  internals.continueList(redis, {
    ...run,
    readState: async ({ executions }) => (executions.includes('104') ? 'live' : 'failed'),
    isCurrent: async (worker) => worker === WORKER,
  });

describe.each(releasesSince(JOURNALS_SINCE))('after an upgrade from %s', (version) => {
  const scene = recordedDataOf(version, 'journals');
  const { stored, restore, reaches, drained } = scene;
  const { groups } = stored.notes;
  const client = () => clientOf(engine, scene.world);
  const inRedis: internals.WithRedis = (act) => client().withRedis(act);
  const consume = (trigger: keyof typeof TRIGGERS, host?: TestHost) =>
    scene.world.consume(TRIGGERS[trigger], host, { instance: INSTALLATION });

  let store: MemoryFileStore;
  beforeEach(() => {
    store = new MemoryFileStore(INSTALLATION);
    for (const [id, content] of Object.entries(stored.notes.files))
      store.files.set(id, Buffer.from(content));
  });

  /** Returns the contents of the files in these payloads, by field. */
  async function readFiles(...claims: (string | undefined)[]): Promise<Record<string, string>> {
    const known = claims.filter((claim) => claim !== undefined);
    const contents: Record<string, string> = {};
    for (const file of await inRedis((redis) => internals.openFiles(redis, store, known)))
      contents[file.field] = await internals.copyFile(file, text);
    return contents;
  }

  /** Waits for a task's next attempt, and returns what it finds of the earlier ones. */
  async function nextAttempt(host: TestHost, task: string) {
    const { delivery, end } = await runOf(host, task);
    const token = client().tokenOf(delivery);
    const past = await inRedis((redis) => internals.readPastAttempts(redis, token));
    const journal = past.stored && internals.decryptJournal(past.stored, token, SECRET);
    if (!journal) throw new Error(`The journal of "${task}" cannot be read`);
    internals.planSteps(journal.steps, { depth: 'last_write', reason: 'crash' });
    const steps = journal.steps.below(internals.ROOT);
    const files = await readFiles(...(token.files ?? []), journal.files);
    return { past, journal, steps, files, end };
  }

  /** The mail and the first item are not sent again, and the node Charge is. */
  const PLANNED = [
    { node: 'Mail', use: 'fixed', result: MAIL, files: [RECEIPT_ID] },
    { node: 'Charge', kind: 'node', use: 'retry' },
    { node: 'Charge', kind: 'item', use: 'fixed', result: 'paid' },
  ];

  /** Runs a list again in the editor, and returns its rows once they have ended. */
  async function runAgain(list: keyof typeof LISTS) {
    const group = await sendList(internals, scene.world, {
      list,
      execution: '200',
      async enter(redis, run) {
        const start = await continueInEditor(redis, run);
        if (start.kind === 'overlap') throw new Error(`Overlaps with ${start.owner.name}`);
        return start.taken[0];
      },
    });
    const { host } = await consume('rows');
    return { host, rows: await collect(group, '200') };
  }

  async function collect(group: string, execution: string) {
    const waiting = { execution, node: 'Run in Parallel' };
    await eventually(async () =>
      expect(await inRedis((redis) => internals.takeGroup(redis, group, waiting))).toBeDefined(),
    );
    return await childrenOf(scene.world, group);
  }

  test('the CLI prints the same tasks, queues and metrics as the old CLI', async () => {
    const queues = Object.keys(TRIGGERS);
    await restore(queues);
    const { today, released } = await printedByBothClis(scene.release, scene.world, stored, queues);
    expect(today).toMatchObject(released);
    expect(today).toMatchObject({ 'task retrying --queue orders': [{ state: 'retrying' }] });
  });

  test('a retry keeps the finished writes and their files, and deletes the journal when it is done', async () => {
    await restore(['orders']);
    const { host } = await consume('orders', new TestHost(() => undefined));
    await client().retryNow('orders', 'retrying');
    const { past, journal, steps, files, end } = await nextAttempt(host, 'retrying');
    expect(past).toMatchObject({ isLost: false, attempts: [{ status: 500 }] });
    expect([journal.isClosed, steps]).toMatchObject([true, PLANNED]);
    expect(files).toEqual({
      data: 'the file of retrying',
      [RECEIPT_ID]: 'the receipt of retrying',
    });
    end();
    await reaches('done', 'orders', 'retrying');
    const task = await client().nameOf('orders', 'retrying');
    expect(await inRedis((redis) => internals.readJournal(redis, task))).toBeUndefined();
  });

  test('the attempt after a crash keeps the finished writes', async () => {
    await restore(['orders']);
    const { host } = await consume('orders', new TestHost(() => undefined));
    const { journal, steps, files } = await nextAttempt(host, 'crashed');
    expect([journal.isClosed, steps]).toMatchObject([false, PLANNED]);
    expect(files).toEqual({ data: 'the file of crashed' });
  });

  test('the replay of a dead letter keeps the finished writes and their files, and resolves it', async () => {
    await restore(['orders']);
    const { host } = await consume('orders', new TestHost(() => undefined));
    await client().replay('orders', {});
    const { past, steps, files, end } = await nextAttempt(host, 'dead');
    expect(past.stored).toMatchObject({ replay: 'continue', attempts: [{ status: 400 }] });
    expect(steps).toMatchObject(PLANNED);
    expect(files).toEqual({ data: 'the file of dead', [RECEIPT_ID]: 'the receipt of dead' });
    end();
    await reaches('done', 'orders', 'dead');
    const [task, id] = [await client().nameOf('orders', 'dead'), past.stored?.deadId ?? ''];
    expect(await inRedis((redis) => readRepair(redis, task, id))).toEqual({ resolved: true });
  });

  test('a result and a stored payload still have their files, and the result its failed step', async () => {
    await restore([]);
    const task = await client().task('uploads', 'completed');
    expect(task).toMatchObject({ result: { pages: 1 }, failed_steps: [FAILED_STEP] });
    expect(await readFiles(task.files_claim)).toEqual({ data: 'the report' });
    expect(await readFiles(stored.notes.claim)).toEqual({ data: 'the archive' });
  });

  test('a queued task gets its file, and the sweep deletes only the files of tasks that are done', async () => {
    await restore(['uploads']);
    const before = store.contents;
    const { host, settled } = await consume('uploads', new TestHost(() => undefined));
    const { delivery, end } = await runOf(host, 'queued');
    const { files = [] } = client().tokenOf(delivery);
    expect(await readFiles(...files)).toEqual({ data: 'the file of queued' });
    end();
    await settled(1);
    await expirePayloadsSoon(scene.world.keys, 2 * internals.HOUR_MS);
    await inRedis((redis) => internals.sweepFiles(redis, store));
    const deleted = before.filter((content) => !store.contents.includes(content));
    expect(deleted).toEqual(['the file of completed', 'the file of queued']);
    expect(await inRedis(readFileTotals)).toMatchObject({ payloads: store.files.size });
  });

  test('a daily quota still holds its queue until a trial succeeds, and then each task runs once', async () => {
    await restore(['mails']);
    expect(await client().task('mails', 'later')).toMatchObject({ waits_for: 'quota' });
    const { host, holds } = await consume('mails', new TestHost(() => undefined));
    await Promise.all([host.started(1), holds(1, { waitsFor: 'budget' })]);
    host.runs[0]?.end({ kind: 'succeeded' });
    await host.started(2);
    expect(namesOf(host).sort()).toEqual(['later', 'rejected']);
  });

  test('an editor run takes the complete results of a failed one, and runs each other row once', async () => {
    await restore(['rows']);
    const { host, rows } = await runAgain('editor');
    expect(rows).toMatchObject([
      { state: 'done', reused_from: '101', result: { row: 'answered' } },
      { state: 'done', reused_from: '101', output: 'no_items' },
      { state: 'done' },
      { state: 'done' },
    ]);
    expect(await readFiles(rows[0]?.files_claim)).toEqual({ data: 'the chart' });
    await drained('rows');
    expect(namesOf(host).sort()).toEqual(['interrupted', 'live 2', 'with a failed step']);
  });

  test('the results that a scheduled run has taken are still in its group, and an editor run takes them', async () => {
    await restore([]);
    const results = LISTS.schedule.map((row) => ({ state: 'done', result: { row } }));
    expect(await childrenOf(scene.world, groups.schedule)).toMatchObject(results);
    const { host, rows } = await runAgain('schedule');
    expect([rows, namesOf(host)]).toMatchObject([results, []]);
  });

  test('a live run still refuses a run of the same rows, and is resumed with all results', async () => {
    await restore(['rows']);
    await expect(runAgain('live')).rejects.toThrow('Overlaps with 104');
    const resume = jest.fn().mockResolvedValue(undefined);
    const { host } = await consume('rows', Object.assign(new TestHost(), { resume }));
    await eventually(() =>
      expect(resume.mock.calls.flat()).toContainEqual(
        expect.objectContaining({ execution: '104' }),
      ),
    );
    expect(await collect(groups.live, '104')).toMatchObject([
      { state: 'done', result: { row: 'live 1' } },
      { state: 'done' },
    ]);
    expect(namesOf(host).filter((row) => row.startsWith('live'))).toEqual(['live 2']);
  });

  test('a row that waits for memory runs, unless its wait has lasted too long or its list was stopped', async () => {
    await restore(['unstarted']);
    const { host, settled } = await consume('unstarted');
    await settled(3);
    expect(namesOf(host)).toEqual(LISTS.waiting);
    expect(await collect(groups.full, '107')).toMatchObject([
      { state: 'canceled', reason: 'redis_full' },
    ]);
  });

  test("the dashboard's URL and a worker's mistakes are still known", async () => {
    await restore([]);
    await inRedis(async (redis) => {
      expect(await internals.readDashboardUrl(redis, stored.vhost)).toBe(DASHBOARD_URL);
      const workflows = await internals.workflowsConsuming(redis, 'orders');
      expect(workflows).toMatchObject([{ mistakes: [MISTAKE] }]);
    });
  });
});

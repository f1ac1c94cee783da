import type { ForeseenGroup } from '../../../../src/engine/groups/fanOut';
import type * as memory from '../../../../src/engine/groups/memoryWait';
import type * as cancels from '../../../../src/engine/tasks/cancel/cancelSwarm';
import type * as internals from '../../../../src/internal';
import type { ExecutionEnd, RedisClient, RunOwner, TakenResult } from '../../../../src/internal';
import type * as dashboard from '../../../../src/operations/monitoring/dashboardUrl';
import { INSTALLATION, runOf } from '../../engine/engineClient';
import { fileOf, MemoryFileStore } from '../../engine/files';
import { addStep, SECRET } from '../../engine/journals';
import { outputOf } from '../../engine/outputs';
import type { TestHost } from '../../engine/world';
import { until } from '../../time/until';
import { failed, type Servers, type Stage as AnyStage, stageOf, type StageStart } from './stage';

/*
 * A scenario for recording upgrade fixtures. It leaves unfinished work for what release 1.4.0 added: journals of steps,
 * files, continued lists, and holds for a daily quota or for memory. Its process is then killed.
 */

export const JOURNALS_SINCE = '1.4.0';

const leaseMs = 1000;
const HOUR_MS = 3_600_000;
/** The trigger settings, used both to record the upgrade fixture and in the tests that restore it. */
export const TRIGGERS = {
  orders: { queue: 'orders', leaseMs },
  uploads: { queue: 'uploads', leaseMs },
  mails: { queue: 'mails', leaseMs, retry: { atDailyQuota: 'hold' } },
  rows: { queue: 'rows', leaseMs },
  unstarted: { queue: 'unstarted', leaseMs },
} as const;

/** The retry of the task `retrying`. */
export const JOURNALS_DELAYED = 1;

/** The output of the step Mail, which is long enough for its segment to be compressed. */
export const MAIL = 'Dear customer. '.repeat(100);
export const RECEIPT_ID = 'the ID of the receipt in its execution';
export const FAILED_STEP = { kind: 'continued', node: 'Log', message: 'no', count: 1 } as const;
export const MISTAKE = { problem: 'A node is unknown.', remedy: 'Install it.', isCertain: false };
export const DASHBOARD_URL = 'https://swarm.example.com/';
export const WORKER = 'the version of the worker';
/** The rows of each list. A row's name is its task's `ref`. */
export const LISTS = {
  editor: ['answered', 'without items', 'with a failed step', 'interrupted'],
  schedule: ['daily 1', 'daily 2'],
  live: ['live 1', 'live 2'],
  stopped: ['stopped'],
  waiting: ['waiting for memory'],
  full: ['out of memory'],
} as const;

type ListName = keyof typeof LISTS;

/** Values that are saved when the upgrade fixture is recorded, for the upgrade tests. */
export interface JournalNotes {
  /** The contents of n8n's file store, by ID. */
  readonly files: Readonly<Record<string, string>>;
  /** The claim of a file from Payload: Store. */
  readonly claim: string;
  /** The group of each list's last run. */
  readonly groups: Readonly<Record<ListName, string>>;
}

type Internals = typeof internals;

interface Stage extends AnyStage<keyof typeof TRIGGERS> {
  readonly api: Internals;
  readonly store: MemoryFileStore;
}

export async function leaveJournals(start: StageStart): Promise<JournalNotes> {
  const api = start.release.internal('internal') as Internals;
  const stage = { ...stageOf(start, TRIGGERS), api, store: new MemoryFileStore(INSTALLATION) };
  await leaveAttempts(stage);
  const claim = await leaveFiles(stage);
  await leaveQuotaHold(stage);
  const groups = { ...(await leaveLists(stage)), ...(await leaveUnstartedRows(stage)) };
  const { recordDashboardUrl } = start.release.internal(
    'operations/monitoring/dashboardUrl',
  ) as typeof dashboard;
  await stage.client.withRedis((redis) =>
    recordDashboardUrl(redis, start.servers.broker.vhost, 'http://0.0.0.0:5680', DASHBOARD_URL),
  );
  const files = [...stage.store.files].map(([id, content]) => [id, String(content)] as const);
  return { files: Object.fromEntries(files), claim, groups };
}

/** Waits for a task's run, and reports the start of its execution, whose ID is the task's name. */
async function begin({ api, client }: Stage, host: TestHost, task: string) {
  const run = await runOf(host, task);
  const token = client.tokenOf(run.delivery);
  const options = { execution: task, worker: WORKER, leaseMs, taskTimeoutMs: HOUR_MS };
  const followed = await api.followExecution(client.withRedis, [token], options);
  return {
    token,
    async end(end: ExecutionEnd): Promise<void> {
      await followed.ended(end);
      run.end(end);
    },
  };
}

async function sendWithFile({ api, client, store }: Stage, queue: string, taskId: string) {
  const files = await api.readAttachments(store, [fileOf(`the file of ${taskId}`)]);
  await client.dispatch(queue, { taskId, files });
}

/**
 * Leaves three tasks that have sent a mail and charged the first of two items. `dead` and `retrying` have then failed,
 * and kept the mail's file. `crashed` is still charging.
 */
async function leaveAttempts(stage: Stage): Promise<void> {
  const { api, client, store, consume } = stage;
  const { host, settled } = await consume('orders', {}, { findMistakes: async () => [MISTAKE] });
  const ends = { dead: failed(400), retrying: failed(500, HOUR_MS), crashed: undefined };
  for (const [taskId, end] of Object.entries(ends)) {
    await sendWithFile(stage, 'orders', taskId);
    const execution = await begin(stage, host, taskId);
    const journal = new api.Journal({
      withRedis: client.withRedis,
      token: execution.token,
      secret: SECRET,
      head: { rule: 'last_write', execution: taskId, content: undefined },
      keepsFiles: { store, open: () => fileOf(`the receipt of ${taskId}`, { field: RECEIPT_ID }) },
    });
    addStep(journal, 'Mail', 'write', { result: MAIL, files: [RECEIPT_ID] });
    await journal.save('claim');
    const charge = addStep(journal, 'Charge', 'write', { state: 'started', end: undefined });
    const item = { kind: 'item', parent: charge.id, source: 'first', result: 'paid' } as const;
    addStep(journal, 'Charge', 'write', item);
    await journal.save('claim');
    if (!end) continue;
    const failure = { message: 'no', wasRefused: true } as const;
    journal.put(Object.assign(charge, { state: 'failed', end: journal.steps.tick(), failure }));
    await journal.save('close');
    await execution.end(end);
  }
  await settled(2);
}

/**
 * Leaves a task that Task: Complete has given a file and a failed step, a queued task with a file, and a file from
 * Payload: Store.
 *
 * @returns the claim of that payload
 */
async function leaveFiles(stage: Stage): Promise<string> {
  const { api, client, store, consume } = stage;
  const { host, settled, close } = await consume('uploads');
  await sendWithFile(stage, 'uploads', 'completed');
  const { token, end } = await begin(stage, host, 'completed');
  await api.reportOutcomeWithRetry(client.withRedis, token, {
    kind: 'complete',
    result: { pages: 1 },
    files: { store, files: [fileOf('the report')] },
    failedSteps: [FAILED_STEP],
  });
  await end({ kind: 'succeeded' });
  await settled(1);
  await close();
  await sendWithFile(stage, 'uploads', 'queued');
  const file = fileOf('the archive');
  return (await client.withRedis((redis) => api.storeLargeFile(redis, store, file, {}))).claim;
}

/** Leaves a queue that a daily quota holds for a day, with the rejected task and a later one. */
async function leaveQuotaHold({ client, consume }: Stage): Promise<void> {
  const { host, settled } = await consume('mails');
  await client.dispatch('mails', { taskId: 'rejected' });
  const dailyQuota = { resetsAt: Date.now() + 24 * HOUR_MS };
  const error = { name: 'NodeApiError', message: 'Daily Limit Exceeded', node: 'Send' };
  (await runOf(host, 'rejected')).end({
    kind: 'failed',
    error: { ...error, httpStatus: 403, refusal: 'rate_limited', dailyQuota },
  });
  await settled(1);
  await client.dispatch('mails', { taskId: 'later' });
  await until(
    'the hold of the later task',
    async () => (await client.task('mails', 'later')).waits_for === 'quota',
  );
}

/** One run of a list, as every release enters it in the list's log. */
export interface ListEntry {
  readonly list: string;
  readonly run: string;
  readonly owner: RunOwner;
  readonly groups: readonly ForeseenGroup[];
}

interface ListRequest {
  readonly list: ListName;
  readonly execution: string;
  readonly queue?: string;
  /** Enters the run in the list's log, and returns the results that it takes. */
  enter(redis: RedisClient, run: ListEntry): Promise<ReadonlyMap<number, TakenResult> | undefined>;
}

/** Acts as a Run in Parallel node of version 5 in the code of `api`, and returns the ID of its group. */
export async function sendList(
  api: Internals,
  { broker, redis }: Servers,
  { list, execution, queue = 'rows', enter }: ListRequest,
): Promise<string> {
  const rows = LISTS[list];
  const to = { kind: 'queue', queue } as const;
  const work = {
    withRedis: api.withRedisOf(redis),
    count: rows.length,
    request: (at: number) => ({ to, intent: 'row', ref: rows[at] }),
    origin: { name: `execution ${execution}` },
    place: 'Run in Parallel 0 0',
    settings: { atDeadline: 'cancel', ifRedisIsFull: 'wait' } as const,
  };
  const foreseen = await api.foreseeGroup(work);
  const owner = { name: execution, executions: [execution], workflowId: list };
  const entry = { list, run: foreseen.group, owner, groups: [foreseen] };
  const taken = await work.withRedis((open) => enter(open, entry));
  await api.withPublisher(broker, (publisher) =>
    api.fanOut({ ...work, publisher }, { installation: INSTALLATION, asked: [], taken }),
  );
  return foreseen.group;
}

/** `continueList` as release 1.4.0 has it. */
type ContinueList = (
  redis: RedisClient,
  run: object,
) => Promise<{ readonly taken?: readonly ReadonlyMap<number, TakenResult>[] }>;

/** Sends a list, whose earlier runs have failed, and suspends its execution. Returns the ID of its group. */
async function startList(
  { api, servers, client }: Stage,
  request: Omit<ListRequest, 'enter'>,
): Promise<string> {
  const { continueList } = api as unknown as { continueList: ContinueList };
  const host = { readState: async () => 'failed', isCurrent: async () => true };
  const isScheduled = request.list === 'schedule';
  const group = await sendList(api, servers, {
    ...request,
    enter: async (redis, run) =>
      (await continueList(redis, { ...run, ...host, isScheduled })).taken?.[0],
  });
  const waiting = { execution: request.execution, node: 'Run in Parallel' };
  await client.withRedis((redis) => api.takeGroup(redis, group, waiting));
  return group;
}

/**
 * Leaves three lists:
 *
 * - `editor`: its execution 101 has failed while the last row ran. The result of the first row has a file.
 * - `schedule`: 102 has failed after its rows had ended, and so has 103, which took their results.
 * - `live`: 104 waits for its second row.
 */
async function leaveLists(stage: Stage) {
  const { api, client, store, consume } = stage;
  const { host, settled } = await consume('rows');
  let count = 0;
  const answer = async (row: string, { hasItems = true, hasFile = false, hasFailed = false }) => {
    const { token, end } = await begin(stage, host, row);
    const files = hasFile && { hasFiles: true, files: { store, files: [fileOf('the chart')] } };
    const output = outputOf(JSON.stringify({ row }), files || {});
    await end({
      kind: 'succeeded',
      outputs: new Map([[token.key, hasItems ? output : { kind: 'none' }]]),
      failedSteps: new Map(hasFailed ? [[token.key, [FAILED_STEP]]] : []),
    });
    await settled((count += 1));
  };
  const fail = (list: ListName, run: string) =>
    client.withRedis((redis) => api.recordRunEnd(redis, list, [run], 'failed'));

  const editor = await startList(stage, { list: 'editor', execution: '101' });
  await answer('answered', { hasFile: true });
  await answer('without items', { hasItems: false });
  await answer('with a failed step', { hasFailed: true });
  await begin(stage, host, 'interrupted');
  await fail('editor', editor);

  const first = await startList(stage, { list: 'schedule', execution: '102' });
  for (const row of LISTS.schedule) await answer(row, {});
  await client.withRedis((redis) => api.takeGroup(redis, first, { execution: '102', node: '' }));
  await fail('schedule', first);
  const schedule = await startList(stage, { list: 'schedule', execution: '103' });
  const received = new Map([[schedule, [0, 1]]]);
  await client.withRedis((redis) =>
    api.recordOutput(redis, { list: 'schedule', run: schedule }, received),
  );
  await fail('schedule', schedule);

  const live = await startList(stage, { list: 'live', execution: '104' });
  await answer('live 1', {});
  await begin(stage, host, 'live 2');
  return { editor, schedule, live };
}

/**
 * Leaves three lists whose row is still queued. The execution of `stopped` was stopped. `waiting` and `full` have found
 * Redis nearly full, and `full` has waited for too long.
 */
async function leaveUnstartedRows(stage: Stage) {
  const { release, api, client, consume } = stage;
  const { abandonGroups } = release.internal('engine/tasks/cancel/cancelSwarm') as typeof cancels;
  const { waitsForMemory, MAX_MEMORY_WAIT_MS } = release.internal(
    'engine/groups/memoryWait',
  ) as typeof memory;
  await (await consume('unstarted')).close();
  const queue = 'unstarted';
  const stopped = await startList(stage, { list: 'stopped', execution: '105', queue });
  const waiting = await startList(stage, { list: 'waiting', execution: '106', queue });
  const full = await startList(stage, { list: 'full', execution: '107', queue });
  await client.withRedis(async (redis) => {
    await abandonGroups(redis, [stopped], { stop: true });
    const findFull = async (group: string) => {
      const { nonce = '' } = await api.readGroupRecord(redis, group, 'nonce');
      await waitsForMemory(redis, { group, nonce });
    };
    await findFull(waiting);
    await findFull(full);
    await redis.client.hincrby(
      redis.keys.groupKeys(full).group,
      'memory_wait',
      -MAX_MEMORY_WAIT_MS,
    );
    await findFull(full);
  });
  return { stopped, waiting, full };
}

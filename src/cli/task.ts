import { type Command, Option } from 'commander';

import {
  cancelOneTask,
  END_EXECUTIONS,
  NO_STOP,
  outlastTimestamps,
} from '../operations/actions/cancel';
import type { Operator } from '../operations/actions/operator';
import {
  AFTER_INTERRUPTION,
  countKept,
  type KeptSteps,
  nameOfNode,
  readKeptSteps,
} from '../operations/monitoring/keptSteps';
import { ValidationError } from '../base/core/errors';
import { counted } from '../base/core/format';
import { formatUsage } from '../llm/costReports/format';
import { describeStep } from '../base/domain/failedSteps';
import { formatOmission } from '../base/domain/result';
import type { RedisClient } from '../base/redis/client';
import { parseQueueId } from '../base/redis/keys';
import { queueIdOfQueue, type RegisteredQueue, registeredQueues } from '../engine/queues/queues';
import type { CanceledByName, CancelQuery } from '../engine/tasks/cancel/cancelByName';
import { STOP_WARNINGS } from '../engine/tasks/cancel/stopRequests';
import { formatProgress } from '../engine/tasks/records/taskProgress';
import { formatConversation, type TaskReport, viewTask } from '../engine/tasks/lookup/getTask';
import type { HistoryEvent } from '../engine/tasks/lookup/history';
import {
  findMatches,
  interpretCancelName,
  interpretName,
  isKnown,
  locate,
  locateInEach,
} from '../engine/tasks/lookup/locate';
import { REPLAYED, type ShownState, shownState } from '../engine/tasks/lookup/replayed';
import { WAITS } from '../engine/tasks/records/status';
import {
  type ActionFlags,
  byOption,
  type Exit,
  formatDuration,
  formatJson,
  formatLines,
  operatorOf,
  type Terminal,
  withRedisFlags,
} from './options';

export type FoundTask = Omit<TaskReport, 'state'> & { readonly state: ShownState } & Omit<
    RegisteredQueue,
    'queueId' | 'lanes' | 'report'
  >;

/** The kept steps are read only for the text output. */
type ShownTask = FoundTask & { readonly keptSteps?: KeptSteps | undefined };

interface Flags extends ActionFlags {
  readonly queue?: string;
  readonly vhost?: string;
  readonly keyType?: 'key' | 'chat' | 'task_id' | 'ref';
  readonly tenant?: string;
  readonly client?: string;
  readonly cancel?: boolean;
  readonly stop?: boolean;
}

/** Registers `agent-swarm task <key>`. */
export function addTaskCommand(program: Command, terminal: Terminal, exit: Exit): void {
  const command = program
    .command('task')
    .description(
      'Show the history of a task (dispatch, attempts, waits, subtasks and outcome), or cancel the task.',
    )
    .argument('<key>', 'the key, task ID or ref of a task, or a chat ID')
    .option('--queue <queue>', 'only in this queue')
    .option('--vhost <vhost>', 'only in this virtual host')
    .addOption(
      new Option('--key-type <type>', 'how to interpret the key').choices([
        'key',
        'chat',
        'task_id',
        'ref',
      ]),
    )
    .option('--tenant <tenant>', 'tenant of the task or chat; "" for none')
    .option('--client <client>', 'API client of the chat, or of the tasks to cancel; "" for none')
    .option('--json', 'print JSON')
    .option(
      '--cancel',
      'cancel the task, and queued tasks with the same name; a running execution continues',
    )
    .option('--stop', 'like --cancel, and also stop its execution')
    .addOption(byOption());
  withRedisFlags(command).action(async (key: string, flags: Flags) => {
    const operator = operatorOf(flags, terminal);
    const canceled = flags.cancel || flags.stop ? await cancel(operator, key, flags) : undefined;
    const warning = canceled?.stop && STOP_WARNINGS[canceled.stop];
    if (warning) {
      terminal.error(formatLines([warning]));
      exit(1);
    }
    if (canceled?.isPending) {
      const { queue, vhost } = parseQueueId(canceled.queueId);
      const lines = [
        `${key} in queue ${queue} of ${vhost}: pending`,
        PENDING,
        ...(flags.keyType ? [] : [NO_REF]),
      ];
      return terminal.out(
        flags.json ? formatJson([{ queue, vhost, key, state: 'pending' }], 2) : formatLines(lines),
      );
    }
    const tasks = await operator.withRedis((redis) => findTasks(redis, key, flags, canceled));
    if (flags.json) terminal.out(formatJson(tasks, 2));
    else if (tasks.length > 0) terminal.out(tasks.map(formatTask).join('\n'));
    else {
      terminal.out(
        `Task "${key}" not found. Check the key. A task has no record before its first delivery, and the record may expire after the Deduplication Window.${flags.cancel || flags.stop ? ' To cancel a task that is still in RabbitMQ, add --queue.' : ''}\n`,
      );
    }
    if (tasks.length === 0) exit(1);
  });
}

const PENDING = '  No trigger has received such a task. If one has been sent, it will not run.';
const NO_REF = '  If this is a ref, nothing is canceled: add --key-type ref.';

async function findQueues(redis: RedisClient, flags: Flags): Promise<RegisteredQueue[]> {
  return (await registeredQueues(redis))
    .filter(
      ({ queue, vhost }) => (flags.queue ?? queue) === queue && (flags.vhost ?? vhost) === vhost,
    )
    .sort((one, other) => one.queue.localeCompare(other.queue));
}

/** Finds at most one task in each queue, or the task that was just canceled. */
async function findTasks(
  redis: RedisClient,
  name: string,
  flags: Flags,
  canceled: CanceledByName | undefined,
): Promise<ShownTask[]> {
  const queues = await findQueues(redis, flags);
  const queueIds = queues.map(({ queueId }) => queueId);
  const found = canceled?.task
    ? [canceled.task]
    : await locateInEach(redis, queueIds, { key: name, ...interpretName(flags) });
  const reports = queues.flatMap(({ queueId, lanes: _lanes, report: _report, ...shown }) =>
    found
      .filter((task) => task.queueId === queueId)
      .map(async (task) => {
        const view = await viewTask(redis, await locate(redis, task), { namesWaits: !flags.json });
        if (flags.json) return { ...shown, ...view.report };
        const keptSteps = await readKeptSteps(redis, view);
        return { ...shown, ...view.report, state: shownState(view), keptSteps };
      }),
  );
  return await Promise.all(reports);
}

/** Returns undefined if neither the flags nor Redis tell the task's queue. */
async function cancel(operator: Operator, key: string, flags: Flags) {
  const name = { key, ...interpretCancelName(flags) };
  const queueId = await operator.withRedis((redis) => queueToCancelIn(redis, name, flags));
  if (queueId === undefined) return undefined;
  const stop = flags.stop ? END_EXECUTIONS : NO_STOP;
  const result = await cancelOneTask(operator, { ...name, queueId }, stop, {
    isSingle: !flags.keyType,
  });
  await outlastTimestamps(operator, queueId);
  return { ...result, queueId };
}

async function queueToCancelIn(
  redis: RedisClient,
  { key, kinds, scope }: Omit<CancelQuery, 'queueId'>,
  flags: Flags,
): Promise<string | undefined> {
  const queueIds = (await findQueues(redis, flags)).map(({ queueId }) => queueId);
  for (const kind of kinds) {
    const found = await Promise.all(
      queueIds.map((queueId) =>
        findMatches(redis, { queueId, key, scope: { match: scope?.match } }, kind),
      ),
    );
    const known = queueIds.filter((_id, at) => found[at]?.matches.some(isKnown));
    if (known.length === 1) return known[0];
    if (known.length === 0) continue;
    const queues = known.map((queueId) => parseQueueId(queueId).queue).join(', ');
    throw new ValidationError(
      '--queue',
      `is missing: ${known.length} queues have a task with the ${kind === 'key' ? 'key' : 'ID'} "${key}" (${queues})`,
      'Add the queue and --vhost. Nothing was canceled.',
    );
  }
  return flags.queue && (await queueIdOfQueue(redis, flags.queue, flags.vhost));
}

/** Formats a task's state and history. Each event gets one line, with the time elapsed since the previous event. */
function formatTask(task: ShownTask): string {
  const { key, queue, vhost, state, history, usage, result, progress } = task;
  const counts = `failed ${task.failed_attempts}, snoozed ${task.snoozes}, crashed ${task.crashes}`;
  let before: number | undefined;
  const events = history.map((event) => {
    const at = event.at === undefined ? undefined : Date.parse(event.at);
    const passed =
      at === undefined || before === undefined
        ? ''
        : `+${formatDuration(Math.max(0, at - before))}`;
    before = at ?? before;
    return `  ${(event.at ?? '').padEnd(24)} ${passed.padStart(10)}  ${formatEvent(event)}`;
  });
  const lines = [
    `${key} in queue ${queue} of ${vhost}: ${state} (${counts})`,
    ...(task.conversation ? [`  ${formatConversation(task.conversation)}`] : []),
    ...events,
    ...nextStep(task),
    ...(task.keptSteps ? formatKeptSteps(task.keptSteps) : []),
    ...(task.failed_steps ?? []).map((step) => `  ${describeStep(step)}: ${step.message}`),
    ...(progress ? [`  progress: ${formatProgress(progress)}`] : []),
    ...(usage ? [`  ${formatUsage(usage)}`] : []),
    ...(task.swarm_usage ? [`  swarm: ${formatUsage(task.swarm_usage)}`] : []),
    ...(result === undefined ? [] : [`  result: ${formatJson(result).trimEnd()}`]),
    ...(task.result_omitted
      ? [`  omitted from the result: ${formatOmission(task.result_omitted)}`]
      : []),
  ];
  return formatLines(lines);
}

function formatKeptSteps({ nodes, omitted, outlook, warning }: KeptSteps): string[] {
  const list = (when: 'always' | 'later') =>
    nodes
      .map((node) => [nameOfNode(node), countKept(node)[when]])
      .flatMap(([name, count]) => (count ? `${name} (${count})` : []))
      .join(', ');
  const [always, later] = [list('always'), list('later')];
  const parts = [
    always,
    later && `only ${AFTER_INTERRUPTION}: ${later}`,
    omitted > 0 && `and ${counted(omitted, 'more node')}`,
  ];
  return [
    `  kept steps: ${parts.filter(Boolean).join('; ') || 'none'}`,
    `  ${warning ? `${warning} ${outlook}` : outlook}`,
  ];
}

function formatEvent(event: HistoryEvent): string {
  const { attempt, error, execution, due_at: due, group, reason } = event;
  const parts = [event.event.replace('_', ' ')];
  if (attempt !== undefined) parts.push(`attempt ${attempt}`);
  if (event.start) parts.push(event.start.message);
  if (reason !== undefined) parts.push(reason);
  if (group) {
    const { group_id: id, state, total, done, canceled, unpublished, open } = group;
    const counts = Object.entries({
      done,
      'dead-lettered': group.dead_lettered,
      canceled,
      unpublished,
      open,
    });
    parts.push(`group ${id} (${state}): ${total} subtasks`);
    parts.push(...counts.flatMap(([name, count]) => (count > 0 ? [`${count} ${name}`] : [])));
  }
  if (error !== undefined) parts.push(error);
  if (execution !== undefined) parts.push(`execution ${execution}`);
  if (due !== undefined) parts.push(`until ${due}`);
  return parts.join(', ');
}

function nextStep(task: FoundTask): string[] {
  const { state, due_at: due, lease_until: until, outcome, waits_for: wait } = task;
  if (state === 'replayed') return [`  ${REPLAYED}`];
  if (outcome !== undefined) return [`  outcome reported, not settled yet: ${outcome}`];
  if (task.hold) return [`  held: ${task.hold}`];
  if (wait !== undefined) return [`  waiting for ${WAITS[wait]}`];
  if (state === 'running') return [`  running, lease expires at ${until ?? 'an unknown time'}`];
  if (due === undefined) return [];
  if (state === 'waiting') return [`  waiting for an outcome until ${due}`];
  return state === 'retrying' ? [`  next attempt at ${due}`] : [];
}

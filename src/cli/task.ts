import { type Command, Option } from 'commander';

import type { Operator } from '../actions/operator';
import { cancelOneTask } from '../actions/tasks';
import { ValidationError } from '../core/errors';
import { formatUsage, priceListWarning } from '../costs/format';
import { formatOmission } from '../domain/result';
import { withRedis } from '../redis/client';
import { parseQueueId } from '../redis/keys';
import { type RegisteredQueue, registeredQueues } from '../queues/queues';
import { formatProgress } from '../tasks/taskProgress';
import { formatConversation, queryTask, type TaskReport } from '../tasks/getTask';
import type { HistoryEvent } from '../tasks/history';
import { interpretName, type Located, locateInEach } from '../tasks/locate';
import { WAITS } from '../tasks/status';
import {
  type ActionFlags,
  byOption,
  type Exit,
  formatDuration,
  formatJson,
  formatLines,
  operatorOf,
  redisSettings,
  type Terminal,
  withRedisFlags,
} from './options';

export type FoundTask = TaskReport & Omit<RegisteredQueue, 'queueId' | 'lanes' | 'report'>;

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
    .option('--tenant <tenant>', 'tenant, if several use the same chat ID; "" for none')
    .option('--client <client>', 'API client, if several use the same chat ID; "" for none')
    .option('--json', 'print JSON')
    .option(
      '--cancel',
      'cancel a task that a trigger has already received; a running execution continues',
    )
    .option('--stop', 'like --cancel, and also abort its metered LLM requests')
    .addOption(byOption());
  withRedisFlags(command).action(async (key: string, flags: Flags) => {
    const tasks = await findTasks(key, flags, terminal);
    if (flags.json) terminal.out(formatJson(tasks, 2));
    else if (tasks.length > 0) terminal.out(tasks.map(formatTask).join('\n'));
    else {
      terminal.out(
        `Task "${key}" not found. Check the key. A task has no record before its first delivery, and the record may expire after the Deduplication Window.\n`,
      );
    }
    if (tasks.length === 0) exit(1);
  });
}

/** Finds at most one task in each queue, and cancels it if the flags say so. */
async function findTasks(name: string, flags: Flags, terminal: Terminal): Promise<FoundTask[]> {
  return await withRedis(redisSettings(flags, terminal.env), async (redis) => {
    const queues = (await registeredQueues(redis))
      .filter(
        ({ queue, vhost }) => (flags.queue ?? queue) === queue && (flags.vhost ?? vhost) === vhost,
      )
      .sort((one, other) => one.queue.localeCompare(other.queue));
    const queueIds = queues.map(({ queueId }) => queueId);
    const found = await locateInEach(redis, queueIds, { key: name, ...interpretName(flags) });
    if (flags.cancel || flags.stop) await cancel(operatorOf(flags, terminal), name, found, flags);
    const reports = queues.flatMap(({ queueId, lanes: _lanes, report: _report, ...shown }) =>
      found
        .filter((task) => task.queueId === queueId)
        .map(async (task) => ({
          ...shown,
          ...(await queryTask(redis, task, { namesWaits: !flags.json })),
        })),
    );
    return await Promise.all(reports);
  });
}

async function cancel(
  operator: Operator,
  name: string,
  [task, ...others]: readonly Located[],
  flags: Flags,
): Promise<void> {
  if (!task) return;
  if (others.length > 0) {
    const queues = [task, ...others].map(({ queueId }) => parseQueueId(queueId).queue).join(', ');
    const kind = task.key === name ? 'key' : 'ID';
    const problem = `is missing: ${others.length + 1} queues have a task with the ${kind} "${name}" (${queues})`;
    throw new ValidationError(
      '--queue',
      problem,
      'Add the queue and --vhost. Nothing was canceled.',
    );
  }
  await cancelOneTask(operator, task, flags.stop ?? false);
}

/** Formats a task's state and history. Each event gets one line, with the time elapsed since the previous event. */
function formatTask(task: FoundTask): string {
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
    ...(progress ? [`  progress: ${formatProgress(progress)}`] : []),
    ...(usage ? [`  ${formatUsage(usage)}`] : []),
    ...(task.swarm_usage ? [`  swarm: ${formatUsage(task.swarm_usage)}`] : []),
    ...priceListWarning(task.swarm_usage ?? usage).map((warning) => `  ${warning}`),
    ...(result === undefined ? [] : [`  result: ${formatJson(result).trimEnd()}`]),
    ...(task.result_omitted
      ? [`  omitted from the result: ${formatOmission(task.result_omitted)}`]
      : []),
  ];
  return formatLines(lines);
}

function formatEvent(event: HistoryEvent): string {
  const { attempt, error, execution, due_at: due, group, reason } = event;
  const parts = [event.event.replace('_', ' ')];
  if (attempt !== undefined) parts.push(`attempt ${attempt}`);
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

function nextStep(task: TaskReport): string[] {
  const { state, due_at: due, lease_until: until, outcome, waits_for: wait } = task;
  if (outcome !== undefined) return [`  outcome reported, not settled yet: ${outcome}`];
  if (wait !== undefined) return [`  waiting for ${WAITS[wait]}`];
  if (state === 'running') return [`  running, lease expires at ${until ?? 'an unknown time'}`];
  if (due === undefined) return [];
  if (state === 'waiting') return [`  waiting for an outcome until ${due}`];
  return state === 'retrying' ? [`  next attempt at ${due}`] : [];
}

import type { FC } from 'hono/jsx';

import { formatOmission } from '../../domain/result';
import type { BrokerSettings } from '../../domain/settings';
import type { KeyScope } from '../../domain/task';
import { findChats, isKeyOfOther } from '../../conversations/lookup';
import { formatUsage } from '../../costs/format';
import { browse } from '../../deadLetters/browse';
import type { DeadLetter } from '../../deadLetters/deadLetter';
import { readQueueSnapshots } from '../../rabbitmq/brokerState';
import type { RedisClient, WithRedis } from '../../redis/client';
import {
  currentQueues,
  deadQueueBehind,
  type RegisteredQueue,
  registeredQueues,
  tasksNamed,
} from '../../queues/queues';
import {
  eventOf,
  formatConversation,
  type HistoryEvent,
  type TaskReport,
} from '../../tasks/getTask';
import { WAITS } from '../../tasks/waits';
import { formatProgress } from '../../tasks/taskProgress';
import { PriceListWarning } from './costs/priceListWarning';
import { actionLinks, selectionLink } from './deadLetters';
import { Table, Time } from './layout';

/** Several tasks that fit, or none. */
export const ChooseTask: FC<{ found: readonly FoundTask[] }> = ({ found }) =>
  found.length === 0 ? (
    <>
      <p>No task has this key, and no dead letter has this key or task ID.</p>
      <p>
        A task is not known before its first attempt, and is forgotten after the Deduplication
        Window of its trigger. If it was sent with a key of its own, its task ID finds it only when
        it failed for good: enter the key.
      </p>
    </>
  ) : (
    <ul>
      {found.map((task) => (
        <li>
          <a href={selectionLink('task', task)}>
            {task.type === 'chat' && 'Chat '}
            {task.key || task.id} in {task.queue}
            {task.tenant && `, tenant ${task.tenant}`}
            {task.client && `, API client ${task.client}`}
          </a>
        </li>
      ))}
    </ul>
  );

interface TaskPageProps {
  /** What people know it by. */
  readonly name: string;
  readonly queue: string;
  readonly report: TaskReport;
  readonly scope: KeyScope;
  readonly deadLetter: DeadLetter | undefined;
  readonly mayAct: boolean;
  /** The address of an execution in n8n; undefined when it is not known. */
  executionUrl(execution: string): string | undefined;
}

const STATES: Readonly<Record<TaskReport['state'], string>> = {
  unknown: 'has not started yet, or is forgotten',
  queued: '… waits',
  running: '… is running',
  retrying: '! failed and is tried again',
  waiting: '… is at a Wait node',
  done: '✓ is done',
  dead_lettered: '✖ failed for good',
  canceled: '✖ was canceled',
};

/** The reason of tasks whose execution a person stopped in n8n. */
const STOPPED = 'canceled_by_user';

const EVENTS: Partial<Record<HistoryEvent['event'], string>> = {
  dispatched: 'sent',
  dead_lettered: 'failed for good',
};

export const TaskPage: FC<TaskPageProps> = (props) => {
  const { name, queue, scope, deadLetter, mayAct, executionUrl } = props;
  const report = deadLetter ? withDeadLetter(props.report, deadLetter) : props.report;
  const { key, state, due_at: due, reason, message, usage, result, progress } = report;
  const isStopped = reason === STOPPED;
  const { waits_for: wait, conversation, swarm_usage: swarmUsage } = report;
  const hasOpenGroup = report.history.some(({ group }) => group?.state === 'open');
  const isUnfinished =
    ['running', 'retrying', 'waiting'].includes(state) || (conversation && state === 'queued');
  const execution = (id: string | null | undefined) => {
    const url = id == null ? undefined : executionUrl(id);
    return url ? <a href={url}>Open {id}</a> : (id ?? '–');
  };
  return (
    <>
      <p>
        <strong>{isStopped ? '■ was stopped by a person' : STATES[state]}</strong> in{' '}
        {deadLetter ? <a href={selectionLink('dead-letters', { queue })}>{queue}</a> : queue}.{' '}
        {due && (
          <>
            Next attempt <Time at={due} />.
          </>
        )}
      </p>
      {name !== key && (
        <p>
          Key: <code>{key}</code>
        </p>
      )}
      {conversation && <p>Conversation: {formatConversation(conversation)}</p>}
      {wait && <p>It waits for {WAITS[wait]}.</p>}
      {progress && (
        <p>
          {formatProgress(progress)} (<Time at={progress.at} />)
        </p>
      )}
      {(message ?? reason) && (
        <p class={isStopped ? '' : 'bad'}>
          {message} {reason && `(${reason})`}
        </p>
      )}
      {mayAct && (isUnfinished || hasOpenGroup) && (
        <form method="post" action="cancel">
          <input type="hidden" name="queue" value={queue} />
          <input type="hidden" name="key" value={key} />
          {Object.entries({ type: scope.match, tenant: scope.tenant, client: scope.client }).map(
            ([field, value]) => value && <input type="hidden" name={field} value={value} />,
          )}
          <button class="bad">{hasOpenGroup ? 'Cancel swarm' : 'Cancel'}</button>{' '}
          <label>
            <input type="checkbox" name="stop" checked /> and stop its execution at the calls of
            models
          </label>
        </form>
      )}
      {deadLetter && mayAct && (
        <p>{actionLinks({ queue, key: conversation?.run ?? key, id: deadLetter.id })}</p>
      )}
      <Table<HistoryEvent>
        caption="History"
        rows={report.history}
        columns={[
          { title: 'Time', cell: ({ at }) => <Time at={at} /> },
          {
            title: 'Event',
            cell: ({ event, attempt, reason }) => {
              if (reason === STOPPED) return 'stopped';
              return attempt
                ? `attempt ${attempt} began`
                : (EVENTS[event] ?? event.replaceAll('_', ' '));
            },
          },
          { title: 'Error', cell: ({ error }) => error ?? '–' },
          { title: 'Execution', cell: (one) => execution(one.execution) },
        ]}
      />
      <p>Last execution: {execution(deadLetter?.execution ?? report.execution)}</p>
      {usage && <p>Models: {formatUsage(usage)}</p>}
      {swarmUsage && <p>Whole swarm: {formatUsage(swarmUsage)}</p>}
      <PriceListWarning usage={swarmUsage ?? usage} />
      {result !== undefined && <Json title="Result" value={result} />}
      {report.result_omitted && (
        <p>Omitted from the result: {formatOmission(report.result_omitted)}</p>
      )}
      {deadLetter && <Json title="Content" value={deadLetter.body_json ?? deadLetter.body} />}
      {deadLetter && <Json title="Headers" value={deadLetter.headers} />}
      {deadLetter?.stack && <Json title="Stack" value={deadLetter.stack} />}
    </>
  );
};

/** A dead letter stays in its queue for longer than Redis remembers the task. */
const withDeadLetter = (report: TaskReport, deadLetter: DeadLetter): TaskReport =>
  report.state !== 'unknown'
    ? report
    : {
        ...report,
        state: 'dead_lettered',
        reason: deadLetter.reason,
        message: deadLetter.message ?? undefined,
        usage: deadLetter.usage,
        history: deadLetter.attempts.map(eventOf),
      };

const Json: FC<{ title: string; value: unknown }> = ({ title, value }) => (
  <details>
    <summary>{title}</summary>
    <pre tabindex={0}>{typeof value === 'string' ? value : JSON.stringify(value, null, 2)}</pre>
  </details>
);

/** What names a task in the address of its page. */
export interface FoundTask {
  readonly queue: string;
  readonly key: string;
  /** Id of its dead letter, when only that is known. */
  readonly id?: string | undefined;
  /** For a key that is a chat ID in its queue: which of the conversations, or the task. */
  readonly type?: 'key' | 'chat' | undefined;
  readonly tenant?: string | undefined;
  readonly client?: string | undefined;
}

/** Reads the scope of a `FoundTask` from a URL or a form, which omit empty values. */
export function scopeOf({
  type,
  tenant = '',
  client = '',
}: Record<string, string | undefined>): KeyScope {
  if (type === 'chat') return { match: type, tenant, client };
  return { match: type === 'key' ? type : undefined };
}

async function tasksIn(
  redis: RedisClient,
  { queue, queueId }: RegisteredQueue,
  key: string,
): Promise<FoundTask[]> {
  const task = { queueId, key };
  const chats = await findChats(redis, task);
  if (chats.length === 0) return [{ queue, key }];
  const isKey = await isKeyOfOther(redis, task, chats);
  return [
    ...chats.map(({ tenant, client }) => ({ queue, key, type: 'chat', tenant, client }) as const),
    ...(isKey ? [{ queue, key, type: 'key' } as const] : []),
  ];
}

/** Dead letters of one queue to choose from. */
const MAX_FOUND = 20;

/**
 * The tasks with this key, else the dead letters whose task has this key or ID. Redis knows tasks by their key alone, and
 * forgets them after the deduplication window.
 */
export async function findTasks(
  name: string,
  broker: BrokerSettings,
  withRedis: WithRedis,
): Promise<FoundTask[]> {
  const isHere = ({ vhost }: { vhost: string }) => vhost === broker.vhost;
  const named = (await withRedis((redis) => tasksNamed(redis, name))).filter(isHere);
  if (named.length > 0 || name === '') {
    const all = await withRedis((redis) =>
      Promise.all(named.map((one) => tasksIn(redis, one, name))),
    );
    // A queue has several IDs after RabbitMQ has moved.
    return [...new Map(all.flat().map((task) => [JSON.stringify(task), task])).values()];
  }
  const known = currentQueues(await withRedis(registeredQueues)).filter(isHere);
  const queueBehind = new Map(known.map((one) => [deadQueueBehind(one), one.queue]));
  const { queues: depths } = await readQueueSnapshots(broker, queueBehind.keys());
  const queueNames = new Set(known.map(({ queue }) => queue));
  const found: FoundTask[] = [];
  for (const [dead, from] of queueBehind) {
    if (!depths.get(dead)?.ready) continue;
    const { deadLetters } = await browse(
      { broker, withRedis, queue: dead },
      { filter: { task: name }, limit: MAX_FOUND, untilLimit: true },
    );
    for (const { queue, key, id } of deadLetters) {
      const isKnown = queue !== null && queueNames.has(queue);
      found.push({ queue: isKnown ? queue : from, key: key ?? '', id });
    }
  }
  return found;
}

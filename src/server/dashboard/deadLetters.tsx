import type { FC } from 'hono/jsx';

import { truncate } from '../../core/text';
import type { AuditEntry } from '../../deadLetters/auditLog';
import type { Browsed, CauseCount } from '../../deadLetters/browse';
import type { DeadLetter, DeadLetterSummary } from '../../deadLetters/deadLetter';
import type { BulkAction, ActionKind, Selection } from './bulkActions';
import { counted, figure, Live, Table, Time } from './layout';

/** The address of a page about some dead letters of a queue. */
export function selectionLink(page: string, selection: Selection): string {
  const given = Object.entries(selection).filter(
    ([, value]) => value !== undefined && value !== '',
  );
  return `${page}?${new URLSearchParams(given as [string, string][]).toString()}`;
}

/** Lead to the question whether to replay or discard them. */
export const actionLinks = (selection: Selection) => (
  <>
    <a class="button" href={selectionLink('act', { ...selection, kind: 'replay' })}>
      Replay…
    </a>{' '}
    <a class="button" href={selectionLink('act', { ...selection, kind: 'discard' })}>
      Discard…
    </a>
  </>
);

/** Hashes and UUIDs, by which no person knows a task. */
const MACHINE_NAME = /^[0-9a-f-]{32,}$/i;
/** Longest part of the data that names a task, in characters. */
const MAX_WORDS = 80;

type AnyDeadLetter = DeadLetterSummary | DeadLetter;

/** The first values in the data of a task, such as "991, Dear shop, my parcel". */
function wordsOf(deadLetter: AnyDeadLetter): string {
  if (!('body' in deadLetter) || deadLetter.body_is === 'base64') return '';
  const body = deadLetter.body ?? {};
  const words: string[] = [];
  const collect = (value: unknown): void => {
    if (words.join().length > MAX_WORDS) return;
    if (typeof value === 'object' && value !== null) Object.values(value).forEach(collect);
    else if (typeof value === 'string' || typeof value === 'number') words.push(String(value));
  };
  const { data, ref } = body as { readonly data?: unknown; readonly ref?: unknown };
  // A message that names its task has its content in one of these.
  collect(deadLetter.task_id === null ? body : (data ?? ref));
  const text = words.join(', ').replace(/\s+/g, ' ').trim();
  return text.length > MAX_WORDS ? `${truncate(text, MAX_WORDS)}…` : text;
}

/** What people know a task by: its ID, or its first words if that is a hash. */
export function nameOf(deadLetter: AnyDeadLetter): string {
  const { id, key, task_id: taskId } = deadLetter;
  const names = [taskId, key].filter((name) => name && !MACHINE_NAME.test(name));
  return names[0] ?? (wordsOf(deadLetter) || shortened(taskId ?? key ?? id));
}

/** A name that nobody reads is only compared. */
export const shortened = (name: string): string =>
  MACHINE_NAME.test(name) ? `${name.slice(0, 8)}…` : name;

interface DeadLettersProps extends Browsed<AnyDeadLetter> {
  readonly selection: Selection;
  readonly mayAct: boolean;
}

export const DeadLetters: FC<DeadLettersProps> = (props) => {
  const { selection, mayAct, deadLetters, matched, groups } = props;
  const { queue } = selection;
  const isFiltered = selection.cause !== undefined || selection.text !== undefined;
  return (
    <>
      <form>
        <input type="hidden" name="queue" value={queue} />
        <label>
          Text in the error <input name="text" value={selection.text ?? ''} />
        </label>{' '}
        <button>Filter</button> {isFiltered && <a href={selectionLink('', { queue })}>Show all</a>}
      </form>
      {matched === 0 && (
        <p>✓ No task of this queue {isFiltered ? 'fits' : 'has failed for good'}.</p>
      )}
      {matched > 0 && (
        <Table<CauseCount>
          caption={`${counted(matched, 'dead letter')} by cause`}
          rows={groups.causes}
          columns={[
            { title: 'Tasks', cell: ({ count }) => figure(count) },
            {
              title: 'Cause',
              cell: ({ cause }) => (
                <a href={selectionLink('dead-letters', { queue, cause })}>{cause}</a>
              ),
            },
            { title: 'First', cell: ({ first }) => <Time at={first} /> },
            { title: 'Last', cell: ({ last }) => <Time at={last} /> },
            {
              title: 'Actions',
              cell: ({ cause }) => (mayAct ? actionLinks({ ...selection, cause }) : '–'),
            },
          ]}
        />
      )}
      {matched > 0 && (
        <Table<AnyDeadLetter>
          caption={matched > deadLetters.length ? `The first ${deadLetters.length}` : 'Tasks'}
          rows={deadLetters}
          columns={[
            {
              title: 'Task',
              cell: (one) => {
                const { id, key, tenant } = one;
                const name = nameOf(one);
                const isHash = key !== null && shortened(key) !== key;
                const about = [tenant, wordsOf(one), isHash && shortened(key)];
                return (
                  <>
                    <a
                      href={selectionLink('task', { queue, key: key ?? '', id })}
                      title={key ?? id}
                    >
                      {name}
                    </a>
                    <small>{about.filter((text) => text && text !== name).join(' · ')}</small>
                  </>
                );
              },
            },
            { title: 'Intent', cell: ({ intent }) => intent ?? '–' },
            { title: 'Error', cell: ({ message, reason }) => message ?? reason },
            { title: 'Failed', cell: ({ failed_at: at }) => <Time at={at} /> },
          ]}
        />
      )}
    </>
  );
};

const VERBS: Readonly<Record<ActionKind, string>> = { replay: 'Replay', discard: 'Discard' };

/** Dead letters that can be downloaded at once. */
export const MAX_DOWNLOAD = 10_000;

interface ConfirmActionProps {
  readonly kind: ActionKind;
  readonly selection: Selection;
  readonly count: number;
}

/** Says what would happen to how many, before anything happens. */
export const ConfirmAction: FC<ConfirmActionProps> = ({ kind, selection, count }) => (
  <>
    <p>
      {kind === 'replay'
        ? `${counted(count, 'task')} of "${selection.queue}" will start again with the first attempt. Those that succeeded since are left out.`
        : `${counted(count, 'task')} of "${selection.queue}" will be removed for good, and never run again.`}
    </p>
    {kind === 'replay' && (
      <p>
        An execution that somebody retried in n8n counts only if a node of Agent Swarm ran again in
        it. Otherwise its task runs a second time: discard it instead.
      </p>
    )}
    {selection.id && selection.key && <p>Task: {selection.key}</p>}
    {selection.cause && <p>Cause: {selection.cause}</p>}
    {selection.text && <p>With this text in the error: {selection.text}</p>}
    {kind === 'discard' && (
      <p>
        <a href={selectionLink('download', selection)} download>
          Download them first
        </a>
        {count > MAX_DOWNLOAD &&
          ` (only the first ${figure(MAX_DOWNLOAD)}; agent-swarm dead-letters discard prints all)`}
      </p>
    )}
    <form method="post" action="act">
      <input type="hidden" name="kind" value={kind} />
      <input type="hidden" name="count" value={count} />
      {Object.entries<string | undefined>({ ...selection }).map(([name, value]) => (
        <input type="hidden" name={name} value={value} />
      ))}
      {kind === 'replay' && (
        <p>
          <label>
            Tasks per second{' '}
            <input name="rate" type="number" min="1" max="1000" placeholder="all" />
          </label>
        </p>
      )}
      {kind === 'replay' && count > 1 && (
        <button name="count" value="1">
          Try one first
        </button>
      )}{' '}
      <button class={kind === 'discard' ? 'bad' : ''} disabled={count === 0}>
        {VERBS[kind]} {figure(count)}
      </button>{' '}
      <a href={selectionLink(selection.id ? 'task' : 'dead-letters', selection)}>Back</a>
    </form>
  </>
);

interface ActionProgressProps {
  readonly action: BulkAction;
  readonly mayAct: boolean;
  /** What became of replayed tasks, by their state. */
  readonly states: ReadonlyMap<string, number>;
}

export const ActionProgress: FC<ActionProgressProps> = ({ action, mayAct, states }) => {
  const { kind, selection, progress, end, problem } = action;
  const changed = (kind === 'replay' ? progress.replayed : progress.discarded) ?? 0;
  const left = action.matched - changed - (progress.done ?? 0);
  return (
    <Live id="progress">
      <p aria-live="polite">
        {end === undefined ? 'Running' : end}: {figure(changed)} of {figure(action.count)}{' '}
        {kind === 'replay' ? 'replayed' : 'discarded'}.
      </p>
      {progress.done ? <p>{figure(progress.done)} had succeeded meanwhile and stay.</p> : ''}
      {problem && <p class="bad">{problem}</p>}
      {states.size > 0 && (
        <p>
          What became of{' '}
          {action.count > action.keys.length ? `the first ${action.keys.length}` : 'them'}:{' '}
          {[...states].map(([state, count]) => `${count} ${state.replace('_', '-')}`).join(', ')}.
        </p>
      )}
      {end === undefined && mayAct && (
        <form method="post" action="stop">
          <input type="hidden" name="act" value={action.id} />
          <button>Stop</button>
        </form>
      )}
      <p>
        {end !== undefined && mayAct && left > 0 && (
          <a class="button" href={selectionLink('act', { ...selection, kind })}>
            {VERBS[kind]} the others…
          </a>
        )}{' '}
        {selection.key && (
          <a href={selectionLink('task', { queue: selection.queue, key: selection.key })}>
            Task {shortened(selection.key)}
          </a>
        )}{' '}
        <a href={selectionLink('dead-letters', { queue: selection.queue })}>Dead letters</a>
      </p>
    </Live>
  );
};

/** Who replayed, discarded or stopped what. */
export const Log: FC<{ entries: readonly AuditEntry[] }> = ({ entries }) =>
  entries.length === 0 ? (
    <p>Nobody has replayed or discarded anything yet.</p>
  ) : (
    <Table<AuditEntry>
      caption="The latest first"
      rows={entries}
      columns={[
        { title: 'Time', cell: ({ at }) => <Time at={at} /> },
        { title: 'Who', cell: ({ act }) => act.by ?? 'unknown' },
        { title: 'Act', cell: ({ act }) => act.act },
        { title: 'Queue', cell: ({ act }) => act.queue },
        { title: 'Details', cell: ({ act }) => detailsOf(act) },
      ]}
    />
  );

function detailsOf({ act: _act, by: _by, queue: _queue, ...details }: AuditEntry['act']): string {
  const parts = Object.entries(details).flatMap(([name, value]) => {
    if (value === null || value === '') return [];
    return [`${name}: ${typeof value === 'string' ? value : JSON.stringify(value)}`];
  });
  return parts.join(', ') || '–';
}

import type { FC } from 'hono/jsx';

import { formatUsage } from '../../costs/format';
import type { CauseCount } from '../../deadLetters/browse';
import { type QueueSnapshot, type RateLimitSnapshot, waitingIn } from '../../monitoring/snapshot';
import { PriceListWarning } from './costs/priceListWarning';
import { selectionLink } from './deadLetters';
import { Chart, counted, figure, Live, Table, Time } from './layout';
import type { Status, Problem } from './watcher';

export const Overview: FC<Status> = (props) => {
  const { snapshot, problems, queueHours, deadLetters, rateLimitHours } = props;
  const troubled = new Set(problems.map(({ of, name }) => `${of} ${name}`));
  const mark = (of: string, name: string) => (troubled.has(`${of} ${name}`) ? '✖' : '✓');
  const rank = ({ queue, deadLetters: failed = 0, ...seen }: QueueSnapshot) =>
    (troubled.has(`queue ${queue}`) ? 1e12 : 0) + failed * 1000 + (waitingIn(seen) ?? 0);
  const queues = [...snapshot.queues].sort((one, other) => rank(other) - rank(one));
  return (
    <Live id="overview">
      <Verdict problems={problems} />
      {queues.length === 0 ? (
        <p>
          No Agent Swarm Trigger has consumed a queue with this Redis yet. Publish a workflow with
          one. If you have, compare the Key Prefix of its Redis credential with{' '}
          <code>--prefix</code>.
        </p>
      ) : (
        <Table
          caption="Queues"
          rows={queues}
          columns={[
            { title: 'Queue', cell: ({ queue }) => `${mark('queue', queue)} ${queue}` },
            { title: 'Waiting', cell: (queue) => figure(waitingIn(queue)) },
            { title: 'Running', cell: ({ now }) => figure(now?.running) },
            { title: 'Retrying', cell: ({ now }) => figure(now?.retrying) },
            {
              title: 'Done in an hour',
              cell: ({ queueId }) => (
                <Chart title="Tasks done" values={queueHours.get(queueId)?.done ?? []} />
              ),
            },
            {
              title: 'Failed',
              cell: (queue) => (
                <Failed
                  {...queue}
                  stopped={deadLetters.get(queue.queueId)?.stopped ?? 0}
                  canceled={sum(queueHours.get(queue.queueId)?.canceled)}
                />
              ),
            },
            {
              title: 'Failed attempts in an hour',
              cell: ({ queueId }) => (
                <Chart title="Failed attempts" bad values={failedOf(queueHours.get(queueId))} />
              ),
            },
            { title: 'Consumers', cell: consumersOf },
          ]}
        />
      )}
      {snapshot.rateLimits.length > 0 && (
        <Table
          caption="Rate limits"
          rows={snapshot.rateLimits}
          columns={[
            {
              title: 'Rate limit',
              cell: ({ name, title }) => (
                <span title={name}>
                  {mark('rate_limit', name)} {title}
                </span>
              ),
            },
            {
              title: 'Requests in an hour',
              cell: (row) => <Requests {...row} hours={rateLimitHours} />,
            },
            {
              title: 'Tokens in an hour',
              cell: (row) => <Tokens {...row} hours={rateLimitHours} />,
            },
            { title: 'Running', cell: ({ state }) => figure(state?.calls) },
            { title: 'Waiting', cell: ({ state }) => figure(state?.waiting) },
            { title: 'Calls waited mostly for', cell: mainObstacle },
          ]}
        />
      )}
      {(snapshot.today || snapshot.models.length > 0) && (
        <p>
          <a href="costs">Models today</a> ({snapshot.timeZone}):{' '}
          {snapshot.today ? formatUsage(snapshot.today) : 'no requests'}.
        </p>
      )}
      <PriceListWarning usage={snapshot.today} />
      <p>
        Seen <Time at={snapshot.at} />. <a href="log">Who replayed and discarded what</a>
      </p>
    </Live>
  );
};

const Verdict: FC<{ problems: readonly Problem[] }> = ({ problems }) => (
  <section aria-live="polite" class={problems.length > 0 ? 'verdict bad' : 'verdict'}>
    <h2>
      {problems.length === 0
        ? '✓ Everything works'
        : `✖ ${problems.length === 1 ? 'One problem' : `${figure(problems.length)} problems`}`}
    </h2>
    <ul>
      {problems.map((problem) => (
        <li>
          <strong>{sentence(problem)}</strong>{' '}
          {problem.cause && causeOf(problem.cause, problem.value)}{' '}
          {problem.cause ? 'Since' : 'Seen since'}{' '}
          <Time at={problem.cause?.first ?? problem.since} />.
          <br />
          {problem.alert === 'dead_letters' ? (
            <>
              Fix the cause, then{' '}
              <a href={selectionLink('dead-letters', { queue: problem.name })}>
                see and replay them
              </a>
              .
            </>
          ) : (
            <>
              {problem.hint} {problem.of === 'budget' && <a href="costs">See the costs.</a>}
            </>
          )}
        </li>
      ))}
    </ul>
  </section>
);

/** The text of an alert also has to be true when it is resolved. This one is not. */
function sentence({ alert, name, value = 0, text }: Problem): string {
  if (alert === 'dead_letters') return `${counted(value, 'task')} of "${name}" failed for good.`;
  if (alert === 'no_consumers') return `Tasks wait in "${name}", and no trigger takes them.`;
  return text;
}

function causeOf({ count, cause }: CauseCount, all = count): string {
  if (count === all) return `${cause.replace(/\.$/, '')}.`;
  return `${figure(count)} of them: ${cause}. ${figure(all - count)} have other causes.`;
}

/** Tasks that a person stopped have a dead letter, too; those that a person canceled have none. */
const Failed: FC<QueueSnapshot & { stopped: number; canceled: number }> = (props) => {
  const { queue, deadLetters, stopped, canceled } = props;
  const failed = deadLetters && deadLetters - stopped;
  const ended = stopped + canceled > 0 ? `${figure(stopped + canceled)} stopped` : '';
  const text = [failed || !ended ? figure(failed) : '', ended].filter(Boolean).join(', ');
  return deadLetters ? <a href={selectionLink('dead-letters', { queue })}>{text}</a> : <>{text}</>;
};

const sum = (counts: readonly number[] = []) => counts.reduce((total, one) => total + one, 0);

/** With several workflows each gets only a part of the tasks. */
const consumersOf = ({ consumers, workflows = [] }: QueueSnapshot) =>
  workflows.length > 1
    ? `${figure(consumers)}, of ${workflows.length} workflows: ${workflows.map(({ name }) => name).join(', ')}`
    : figure(consumers);

const failedOf = (hour: ReturnType<Status['queueHours']['get']>) =>
  (hour?.retried ?? []).map((count, at) => count + (hour?.deadLettered[at] ?? 0));

type RateLimitProps = RateLimitSnapshot & { hours: Status['rateLimitHours'] };

const Requests: FC<RateLimitProps> = ({ name, state, hours }) => (
  <Chart
    title="Requests"
    values={hours.get(name)?.requests ?? []}
    limit={state?.limits.minute.requests}
  />
);

const Tokens: FC<RateLimitProps> = ({ name, state, hours }) => {
  const { inputTokens = [], outputTokens = [] } = hours.get(name) ?? {};
  const { total, input, output } = state?.limits.minute ?? {};
  const both =
    input === undefined && output === undefined ? undefined : (input ?? 0) + (output ?? 0);
  const values = inputTokens.map((count, at) => count + (outputTokens[at] ?? 0));
  return <Chart title="Tokens" values={values} limit={total ?? both} />;
};

/** Constraints that are no limit of the provider, with the names of their fields. */
const CONSTRAINTS: Readonly<Record<string, string>> = {
  adaptive: 'Adaptive Concurrency',
  calls: 'Max Concurrent Calls',
  tenant_share: 'Max Share per Tenant',
  line: 'earlier calls',
};

/** The limit that most calls had to wait for, such as "input tokens per minute, 82 %". */
function mainObstacle({ counts }: RateLimitSnapshot): string {
  const waits = Object.entries(counts).filter(([name]) => name.startsWith('waits:'));
  const [longest] = waits.sort(([, one], [, other]) => other - one);
  if (!longest) return 'nothing';
  const total = waits.reduce((sum, [, count]) => sum + count, 0);
  const constraint = longest[0].slice('waits:'.length);
  const limit = constraint
    .replace(/^(input|output)/, '$1 tokens')
    .replace(/^total/, 'tokens')
    .replace('_', ' per ');
  return `${CONSTRAINTS[constraint] ?? limit}, ${Math.round((100 * longest[1]) / total)} %`;
}

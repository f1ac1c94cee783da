import type { Child, FC } from 'hono/jsx';

import { duration, figure } from '../../../base/core/format';
import { shorten } from '../../../base/core/text';
import type { UsageReport } from '../../../base/domain/usage';
import { formatCost, formatDollars } from '../../../llm/costReports/format';
import type { Outline, OutlineRow, OutlineSelection } from '../../../operations/swarmTree/outline';
import { progressOf } from '../../../operations/swarmTree/states';
import { Card, Empty } from '../ui/cards';
import { LinkButton, Segments } from '../ui/controls';
import { Icon } from '../ui/icons';
import { link, type Params } from '../ui/links';
import { fromNow } from '../ui/time';
import { swarmLink } from './parts';
import { contentOf, type RowContent, type RowContext, successorsOf } from './rows';
import { describeSpan, Grid, SpanLegend, Spans, type TimeAxis, timeAxis } from './track';

interface Line extends RowContent {
  readonly id: string;
  /** CSS classes of the tree connectors before the row's name, one per indentation level. */
  readonly twigs: readonly string[];
  readonly below: OutlineRow['below'];
}

/** Maximum indentation depth, so that the names of deeply nested rows stay visible. */
const MAX_TWIGS = 7;
/**
 * Maximum number of collapsed rows, whose IDs are kept in the URL. Beyond this, the row that was collapsed first
 * expands again.
 */
const MAX_FOLDED = 100;
/** The fraction of the axis width that covers the swarm's elapsed time. The rest is for notes and scheduled retries. */
const FILLED = 0.83;
/** How many characters of a note fit across the timeline at its minimum width. */
const NOTE_CHARACTERS = 62;

const FILTER_TITLES = { all: 'All tasks', unfinished: 'Unfinished', problems: 'Problems' } as const;

/**
 * Flattens the swarm tree into table rows. Each task is followed by its subtasks, and then by the tasks that continued
 * its work, for example after the Hand Off operation.
 */
function linesOf({ rows }: Outline, { folded }: OutlineSelection, context: RowContext): Line[] {
  const below = (parent: OutlineRow | undefined) => rows.filter((row) => row.parent === parent);
  const visit = (row: OutlineRow, twigs: readonly string[]): Line[] => {
    const stem = twigs.map((twig) => (twig === 'tee' || twig === 'pipe' ? 'pipe' : ''));
    const branch = (isLast: boolean) => [...stem, isLast ? 'last' : 'tee'];
    const successors = folded.includes(row.id) ? [] : successorsOf(row, context);
    return [
      { ...contentOf(row, context), id: row.id, twigs, below: row.below },
      ...below(row).flatMap((child) =>
        visit(child, branch(child.isLast && successors.length === 0)),
      ),
      ...successors.map((content, at) => ({
        ...content,
        id: `${row.id}.${at}`,
        twigs: branch(at === successors.length - 1),
        below: [],
      })),
    ];
  };
  return below(undefined).flatMap((row) => visit(row, []));
}

export const Waterfall: FC<{
  context: RowContext;
  outline: Outline;
  selection: OutlineSelection;
}> = ({ context, outline, selection }) => {
  const { swarm, now, excerpts } = context;
  const hasResults = excerpts.size > 0;
  const { filter, folded, focus } = selection;
  const { page, pages } = outline;
  const lines = linesOf(outline, selection, context);
  const spans = lines.flatMap((line) => line.spans);
  // Extend the axis to the last span, because a replayed task can finish after the swarm has ended.
  const end = spans.reduce(
    (latest, { to }) => Math.max(latest, Math.min(to, now)),
    swarm.endedAt ?? now,
  );
  const axis = timeAxis({ from: swarm.startedAt, to: end }, FILLED);
  const present = swarm.endedAt === undefined ? now : undefined;
  const linkTo = (changes: Params) =>
    swarmLink(swarm, {
      show: filter === 'all' ? '' : filter,
      fold: folded.join(' '),
      page: page > 1 ? page : '',
      ...changes,
    });
  const foldOf = (line: Line) => {
    const isFolded = folded.includes(line.id);
    const next = isFolded
      ? folded.filter((id) => id !== line.id)
      : [...folded, line.id].slice(-MAX_FOLDED);
    return (
      <Fold
        line={line}
        isFolded={isFolded}
        href={`${linkTo({ fold: next.join(' ') })}#row-${line.id}`}
      />
    );
  };
  const choices = Object.entries(FILTER_TITLES).map(([show, title]) => ({
    title,
    href: swarmLink(swarm, { show: show === 'all' ? '' : show }),
    isCurrent: show === filter,
  }));
  return (
    <Card
      title="Timeline"
      aside={
        <span class="row end">
          {(['csv', 'json'] as const).map((format) => (
            <LinkButton
              look="small"
              icon="download"
              href={link('swarm-results', { id: swarm.first.group, format })}
            >
              <span class="hidden">Download the rows and results as </span>
              {format.toUpperCase()}
            </LinkButton>
          ))}
          <Segments label="Show" choices={choices} />
        </span>
      }
      footer={
        <>
          <SpanLegend spans={spans} />
          <span class="end">The cost of a parent includes its subtasks.</span>
        </>
      }
    >
      <table class={hasResults ? 'waterfall with-results' : 'waterfall'}>
        <thead>
          <tr>
            <th scope="col" class="name">
              Task
            </th>
            <th scope="col" class="status">
              State
            </th>
            {hasResults && (
              <th scope="col" class="result">
                Result
              </th>
            )}
            <th scope="col" class="track">
              <span class="hidden">Time since the start</span>
              <Ruler axis={axis} present={present} />
            </th>
            <th scope="col" class="number took">
              Duration
            </th>
            <th scope="col" class="number">
              Cost
            </th>
          </tr>
        </thead>
        <tbody>
          {lines.map((line) => (
            <Row
              line={line}
              now={now}
              isFocused={line.id === focus}
              fold={line.below.length > 0 && foldOf(line)}
              result={hasResults && <Excerpt text={excerpts.get(line.id)} />}
              track={<Track line={line} axis={axis} present={present} />}
            />
          ))}
        </tbody>
      </table>
      {lines.length === 1 && folded.length === 0 && (
        <Empty
          icon="done"
          title={
            filter === 'problems'
              ? 'No retrying or failed subtasks found'
              : 'All subtasks have finished'
          }
        />
      )}
      {pages > 1 && <Pages page={page} pages={pages} linkTo={(to) => linkTo({ page: to })} />}
    </Card>
  );
};

const Pages: FC<{ page: number; pages: number; linkTo(page: number): string }> = ({
  page,
  pages,
  linkTo,
}) => (
  <nav class="row waterfall-pages" aria-label="Pages of the timeline">
    <small>{`Page ${figure(page)} of ${figure(pages)}`}</small>
    {Object.entries({ First: 1, Previous: page - 1, Next: page + 1, Last: pages })
      .filter(([, to]) => to >= 1 && to <= pages && to !== page)
      .map(([title, to]) => (
        <LinkButton look="small" href={linkTo(to)}>
          {title}
        </LinkButton>
      ))}
  </nav>
);

interface OnAxis {
  readonly axis: TimeAxis;
  /** The time at which the "now" marker is drawn. Undefined once the swarm has ended. */
  readonly present: number | undefined;
}

const Ruler: FC<OnAxis> = ({ axis, present }) => {
  const label = axis.label(present ?? 0);
  const width = 10 + 6.5 * label.length;
  return (
    <svg height="32" aria-hidden="true">
      {axis.ticks.map((tick, at) => {
        const room = present ? axis.share(present) - axis.share(tick) : 1;
        return (
          room > 0.1 && (
            <text
              x={axis.x(tick)}
              y="20"
              text-anchor="middle"
              class={at % 2 === 1 || room < 0.2 ? 'minor' : undefined}
            >
              {axis.label(tick)}
            </text>
          )
        );
      })}
      {present && (
        <svg x={axis.x(present)} overflow="visible">
          <line class="now" y1="20" y2="33" />
          <rect class="now-tag" x={-width / 2} y="7" width={width} height="18" rx="5" />
          <text class="on-accent" y="20" text-anchor="middle">
            {label}
          </text>
        </svg>
      )}
    </svg>
  );
};

const Fold: FC<{ line: Line; isFolded: boolean; href: string }> = ({ line, isFolded, href }) => {
  const { finished, total } = progressOf(line.below);
  const count = `${figure(finished)}/${figure(total)}`;
  return (
    <a
      class="toggle"
      href={href}
      aria-expanded={isFolded ? 'false' : 'true'}
      aria-label={`${count} subtasks of ${line.name} finished`}
    >
      {count}
      <Icon name="down" />
    </a>
  );
};

const Excerpt: FC<{ text: string | undefined }> = ({ text }) => (
  <td class="result" title={text}>
    {text}
  </td>
);

interface RowProps {
  readonly line: Line;
  readonly now: number;
  readonly isFocused: boolean;
  readonly fold: Child;
  readonly result: Child;
  readonly track: Child;
}

const Row: FC<RowProps> = ({ line, now, isFocused, fold, result, track }) => {
  const { id, name, href, look, twigs, usage } = line;
  const Name = href ? 'a' : 'span';
  const isFlagged = look.tone === 'dead' || look.tone === 'retrying';
  return (
    <tr
      id={`row-${id}`}
      class={isFlagged ? `flag ${look.tone}` : undefined}
      aria-current={isFocused ? 'true' : undefined}
    >
      <th class="name" scope="row">
        <span class={fold ? 'node parent' : 'node'}>
          {twigs.slice(-MAX_TWIGS).map((twig) => (
            <span class={`twig ${twig}`} />
          ))}
          <Icon name={look.icon} tone={look.tone} />
          <Name class={line.isPlanned ? 'label muted' : 'label'} href={href} title={name}>
            {name}
          </Name>
          {fold}
        </span>
      </th>
      <td class="status">
        <span class={look.tone === 'done' ? 'muted' : `ink ${look.tone}`}>{look.label}</span>
      </td>
      {result}
      <td class="track">{track}</td>
      <td class="number took muted">{duration(durationOf(line, now))}</td>
      <td class={usage ? 'number' : 'number muted'} title={usage && formatCost(usage)}>
        {fold && usage ? <b>{shortCost(usage)}</b> : shortCost(usage)}
      </td>
    </tr>
  );
};

/** Returns a row's duration in ms from its first start, excluding the initial time in the queue. */
function durationOf({ spans, isEvent }: Line, now: number): number | undefined {
  const starts = spans.filter(({ kind }) => kind !== 'queued').map(({ from }) => from);
  if (isEvent || starts.length === 0) return undefined;
  return Math.min(now, Math.max(...spans.map(({ to }) => to))) - Math.min(...starts);
}

/** A compact form of `formatCost` for a narrow column. It shows tenths of a cent, so that the rounded rows add up. */
function shortCost(usage: UsageReport | undefined): string {
  if (!usage) return '–';
  const { cost_usd: cost } = usage;
  if (cost === null) return 'unknown';
  const sign = usage.unpriced_calls || usage.unmetered_nodes ? '≥' : usage.is_estimated ? '≈' : '';
  return sign + (cost >= 0.01 && cost < 100 ? `$${cost.toFixed(3)}` : formatDollars(cost));
}

const Track: FC<OnAxis & { line: Line }> = ({ line, axis, present }) => {
  const { spans, note, retryAt, look } = line;
  const end = Math.max(0, ...spans.map(({ to }) => to));
  const description = [
    look.label,
    note,
    ...spans.slice(-8).map((span) => describeSpan(span, axis)),
  ];
  const isPlannedRetry = retryAt && present && retryAt > present;
  // Clamp the position of a retry that is far in the future, so that its label stays inside the chart.
  const limit = axis.timeAt(FILLED + 0.04);
  return (
    <svg height="32" role="img" aria-label={description.filter(Boolean).join('. ')}>
      <Grid axis={axis} />
      <Spans spans={spans} axis={{ ...axis, share: (time) => axis.share(Math.min(time, limit)) }} />
      {present && <line class="now" x1={axis.x(present)} x2={axis.x(present)} y1="-1" y2="32" />}
      {isPlannedRetry ? (
        <svg x={axis.x(Math.min(retryAt, limit))} overflow="visible">
          <circle class="planned retrying" cy="16" r="4" />
          <text class="ink warn minor" x="9" y="20">
            {fromNow(retryAt)}
          </text>
        </svg>
      ) : (
        note && (
          <text class="minor remark" x={axis.x(end)} dx="9" y="20">
            {shorten(note, Math.round((1.05 - axis.share(end)) * NOTE_CHARACTERS))}
          </text>
        )
      )}
      {line.isPlanned && (
        <rect class="planned rule queued" x="91%" width="9%" y="9.5" height="13" rx="3" />
      )}
    </svg>
  );
};

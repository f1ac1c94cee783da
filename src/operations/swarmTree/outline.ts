import type { SwarmGroup } from './group';
import { isFinished, isProblem, type SwarmTaskState } from './states';
import { stateOfJoin, type Swarm } from './swarm';
import { idOf } from './tree';

/*
 * Selects the rows of a swarm's timeline in the dashboard. Filtering and paging use only the children's states, so that
 * task records are read only for the visible page.
 */

export const FILTERS = {
  all: () => true,
  unfinished: (state) => !isFinished(state),
  problems: isProblem,
} satisfies Record<string, (state: SwarmTaskState) => boolean>;

export interface OutlineSelection {
  readonly filter: keyof typeof FILTERS;
  /** IDs of the rows whose descendants are hidden. */
  readonly folded: readonly string[];
  /** 1-based page number. Defaults to the page that contains the row `focus`, or else the first page. */
  readonly page?: number | undefined;
  readonly focus?: string | undefined;
}

export interface OutlineRow {
  readonly id: string;
  /**
   * `group` is a heading row, used when a parent has several groups. `sequel` is the step after a top-level group: its
   * join task, or the resumed execution.
   */
  readonly kind: 'root' | 'group' | 'child' | 'sequel';
  readonly group: SwarmGroup;
  /** The child's index in its group or, for a `group` row, the group's index among its siblings. */
  readonly index: number;
  readonly parent: OutlineRow | undefined;
  /** The groups that are nested directly under this row. */
  readonly below: readonly SwarmGroup[];
  /** Whether this row is the last of its siblings. */
  isLast: boolean;
}

export interface Outline {
  /** The rows of the page, preceded by the ancestors of its first row. */
  readonly rows: readonly OutlineRow[];
  readonly page: number;
  readonly pages: number;
}

export const ROWS_PER_PAGE = 100;

export async function readOutline(swarm: Swarm, selection: OutlineSelection): Promise<Outline> {
  const all = allRows(swarm, selection);
  // The root row is on every page, so it does not count towards the page size. A `sequel` row at the end does not count
  // either. That row shows what follows a group: a join task or a resumed execution.
  const counted = all.length - (all.at(-1)?.kind === 'sequel' ? 2 : 1);
  const pages = Math.max(1, Math.ceil(counted / ROWS_PER_PAGE));
  const focused = Math.ceil(all.findIndex(({ id }) => id === selection.focus) / ROWS_PER_PAGE);
  const page = Math.min(pages, selection.page ?? Math.max(1, focused));
  const from = page === 1 ? 0 : (page - 1) * ROWS_PER_PAGE + 1;
  const rows = all.slice(from, page === pages ? undefined : page * ROWS_PER_PAGE + 1);
  for (let above = rows[0]?.parent; above; above = above.parent) rows.unshift(above);
  await swarm.tree.load(
    rows.filter(({ kind }) => kind === 'child').map(({ group, index }) => [group, index]),
  );
  return { rows, page, pages };
}

function allRows(
  { tree, first, joins }: Swarm,
  { filter, folded }: OutlineSelection,
): OutlineRow[] {
  const matches: (state: SwarmTaskState) => boolean = FILTERS[filter];
  const rows: OutlineRow[] = [];
  const lastBelow = new Map<OutlineRow | undefined, OutlineRow>();

  /** Adds a row and its descendants. A row is kept only if it matches the filter or has a matching descendant. */
  function add(row: OutlineRow, isMatch: boolean): void {
    const length = rows.push(row);
    addBelow(row);
    if (!isMatch && rows.length === length) return void rows.pop();
    if (folded.includes(row.id)) rows.length = length;
    lastBelow.set(row.parent, row);
  }

  function addBelow(parent: OutlineRow): void {
    for (const [at, group] of parent.below.entries()) {
      if (parent.below.length > 1) {
        add(
          {
            id: group.nonce,
            kind: 'group',
            group,
            index: at,
            parent,
            below: [group],
            isLast: false,
          },
          false,
        );
        if (parent.kind === 'root' && group.join) addSequel(group, parent);
        continue;
      }
      group.states.forEach((state, index) => {
        const below = tree.subgroups(group, index);
        add(
          { id: idOf(group, index), kind: 'child', group, index, parent, below, isLast: false },
          matches(state),
        );
      });
    }
  }

  function addSequel(group: SwarmGroup, parent?: OutlineRow): void {
    const join = joins.get(group);
    const hasContinued = group.continuedAt !== undefined || group.isAbandoned;
    const state = join ? stateOfJoin(group, join) : hasContinued ? 'done' : 'queued';
    add(
      {
        id: `${group.nonce}.next`,
        kind: 'sequel',
        group,
        index: 0,
        parent,
        below: [],
        isLast: false,
      },
      matches(state),
    );
  }

  const below = tree.topGroups;
  add(
    { id: 'root', kind: 'root', group: first, index: 0, parent: undefined, below, isLast: true },
    true,
  );
  const last = below.at(-1) ?? first;
  if (below.length === 1 || !last.join) addSequel(last);
  for (const row of lastBelow.values()) row.isLast = true;
  return rows;
}

import type { SwarmGroup } from './group';
import { isFinished, isProblem, type SwarmTaskState } from './states';
import { stateOfJoin, type Swarm } from './swarm';
import { idOf } from './tree';

/* Chooses the rows of a swarm's timeline from the states alone, so that only the children on the page need to be read. */

export const FILTERS = {
  all: () => true,
  unfinished: (state) => !isFinished(state),
  problems: isProblem,
} satisfies Record<string, (state: SwarmTaskState) => boolean>;

export interface Selection {
  readonly filter: keyof typeof FILTERS;
  /** IDs of the rows whose descendants are hidden. */
  readonly folded: readonly string[];
  /** From 1. By default the page that has `focus`, or else the first. */
  readonly page?: number | undefined;
  readonly focus?: string | undefined;
}

export interface OutlineRow {
  readonly id: string;
  /** `group` heads the children of a group whose parent has several. `sequel` is the join or continuation of the root. */
  readonly kind: 'root' | 'group' | 'child' | 'sequel';
  readonly group: SwarmGroup;
  /** Of a child in its group, or of a group among those of its parent. */
  readonly index: number;
  readonly parent: OutlineRow | undefined;
  /** The groups whose children are directly below it. */
  readonly below: readonly SwarmGroup[];
  /** No sibling follows. */
  isLast: boolean;
}

export interface Outline {
  /** A page begins with the ancestors of its first row. */
  readonly rows: readonly OutlineRow[];
  readonly page: number;
  readonly pages: number;
}

export const ROWS_PER_PAGE = 100;

export async function readOutline(swarm: Swarm, selection: Selection): Promise<Outline> {
  const all = allRows(swarm, selection);
  // The root is on every page, and the last page has room for the root's sequel.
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

function allRows({ tree, first, joins }: Swarm, { filter, folded }: Selection): OutlineRow[] {
  const matches: (state: SwarmTaskState) => boolean = FILTERS[filter];
  const rows: OutlineRow[] = [];
  const lastBelow = new Map<OutlineRow | undefined, OutlineRow>();

  /** Keeps a row if it or a descendant matches. */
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

import type { FC } from 'hono/jsx';

import { figure } from '../../../base/core/format';
import { parseMembership, readJoinKey } from '../../../base/domain/groups';
import type { TaskRecord } from '../../../base/redis/taskRecord';
import type { SwarmChild } from '../../../operations/swarmTree/children';
import { positionOfKey, type SwarmGroup } from '../../../operations/swarmTree/group';
import { childName, swarmName } from '../../../operations/swarmTree/names';
import { readSwarm, SUMMARY_LIMITS, type Swarm } from '../../../operations/swarmTree/swarm';
import { groupsIn, idOf } from '../../../operations/swarmTree/tree';
import type { Dashboard } from '../dashboard';
import { Card } from '../ui/cards';
import { Icon } from '../ui/icons';
import { ExecutionLink } from '../ui/n8nLinks';
import { useView } from '../ui/view';
import { childLink, ofTotal, ProgressMeter, swarmLink, TASK_LOOKS, taskLink } from './parts';
import { withScope } from './scope';

/** A task's position in its swarm (the tree of tasks created by fan-outs), with its parent, siblings and subtasks. */
export interface TaskSwarm {
  readonly swarm: Swarm;
  /** Link to the swarm's screen, scrolled to this task's row. */
  readonly href: string;
  readonly isRoot: boolean;
  /**
   * This task's node in the swarm tree. Undefined for the root task, and for the join tasks that collect the results of
   * the root's subtasks.
   */
  readonly self: SwarmChild | undefined;
  /** The parent task. Undefined if the parent is the root of the swarm. */
  readonly parent: SwarmChild | undefined;
  /** The neighbouring tasks in the same fan-out group, including this task. */
  readonly siblings: readonly SwarmChild[];
  /**
   * The first few subtasks of this task's latest fan-out. A join task instead lists the subtasks whose results it
   * collects.
   */
  readonly subtasks: readonly SwarmChild[];
}

const SHOWN = 8;

/**
 * Reads a task's position in its swarm (the tree of tasks created by fan-outs). Returns undefined if the task is not in
 * a swarm or the fan-out records have expired.
 */
export async function readTaskSwarm(
  dashboard: Dashboard,
  key: string,
  record: Partial<TaskRecord<'membership' | 'childGroups'>> = {},
): Promise<TaskSwarm | undefined> {
  const position = parseMembership(record.membership) ?? positionOfKey(key);
  const joined = readJoinKey(key);
  const named = position ?? joined;
  const ownId = groupsIn(record.childGroups).at(-1) ?? joined?.group;
  const id = named?.group ?? ownId;
  if (id === undefined) return undefined;
  return await withScope(dashboard, async (scope) => {
    const swarm = await readSwarm(scope, id, SUMMARY_LIMITS);
    if (!swarm || (named && !swarm.tree.group(named))) return undefined;
    const { tree } = swarm;
    const around = async (group: SwarmGroup | undefined, index = 0, count = SHOWN) => {
      if (!group) return [];
      const length = Math.min(count, group.states.length);
      const from = Math.max(
        0,
        Math.min(index - Math.floor(count / 2), group.states.length - length),
      );
      const positions = Array.from({ length }, (_, at) => [group, from + at] as const);
      await tree.load(positions);
      return positions.flatMap((one) => tree.child(...one) ?? []);
    };
    const group = position && tree.group(position);
    const [siblings, [parent], subtasks] = await Promise.all([
      around(group, position?.index),
      around(group?.outer && tree.group(group.outer), group?.outer?.index, 1),
      around(tree.groups.find((one) => one.group === ownId)),
    ]);
    const self = siblings.find(({ index }) => index === position?.index);
    const focus = self && idOf(self.group, self.index);
    const href = swarmLink(swarm, { focus }) + (focus ? `#row-${focus}` : '');
    return { swarm, href, isRoot: !named, self, parent, siblings, subtasks };
  });
}

export const SwarmCard: FC<TaskSwarm> = (place) => {
  const { swarm, href, isRoot, self, siblings, subtasks } = place;
  return (
    <Card
      title="Swarm"
      aside={
        <small class="end">{`${figure(swarm.progress.finished)} ${ofTotal(swarm)} finished`}</small>
      }
    >
      <ul class="list relatives">
        <li>
          <a href={href}>
            <b>{swarmName(swarm.first, useView().mayReadInput)}</b>
          </a>
          <ProgressMeter progress={swarm.progress} />
          {!isRoot && (
            <small>
              Parent: <Parent {...place} />
            </small>
          )}
        </li>
        <Relatives title="Tasks of its group" shown={siblings} self={self} href={href} />
        <Relatives title="Subtasks" shown={subtasks} self={self} href={href} />
      </ul>
    </Card>
  );
};

const Parent: FC<TaskSwarm> = ({ swarm, self, parent }) => {
  const { mayReadInput } = useView();
  const { about, outer } = self?.group ?? swarm.first;
  const root = outer ? undefined : swarm.root;
  const href = parent ? childLink(parent) : root && taskLink(root);
  const name = parent
    ? childName(parent, mayReadInput)
    : (about.workflow?.name ?? root?.key ?? 'unknown');
  if (href)
    return (
      <a class="link" href={href}>
        {name}
      </a>
    );
  return (
    <>
      {name}{' '}
      {about.execution && <ExecutionLink workflowId={about.workflow?.id} id={about.execution} />}
    </>
  );
};

const Relatives: FC<
  Pick<TaskSwarm, 'self' | 'href'> & { title: string; shown: readonly SwarmChild[] }
> = ({ title, shown, self, href }) => {
  const { mayReadInput } = useView();
  const states = shown[0]?.group.states;
  if (!states) return null;
  return (
    <li class="siblings">
      <small>{title}</small>
      {shown.map((child) => {
        const { icon, tone, label } = TASK_LOOKS[states[child.index] ?? 'unknown'];
        const Name = childLink(child) ? 'a' : 'span';
        return (
          <span class="row">
            <Icon name={icon} tone={tone} />
            <Name
              class="label"
              href={childLink(child)}
              aria-current={child === self ? 'true' : undefined}
            >
              {childName(child, mayReadInput)}
            </Name>
            <small class="end">{child === self ? 'This task' : label}</small>
          </span>
        );
      })}
      {states.length > shown.length && (
        <small>
          <a class="link" href={href}>{`View all ${figure(states.length)}`}</a>
        </small>
      )}
    </li>
  );
};

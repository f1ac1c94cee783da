import type { TaskName } from '../../base/domain/task';
import { isGeneratedId, readableName, shortId } from '../../base/domain/taskTitle';
import type { RegisteredChild } from '../../engine/groups/children';
import type { SwarmChild } from './children';
import type { GroupHead } from './group';

/**
 * Returns the display name of a swarm.
 *
 * @param first the swarm's first top-level group
 * @param withInput whether the user may see task input, which the name can quote
 */
export function swarmName(first: GroupHead, withInput: boolean): string {
  const { about, group, parentKey } = first;
  if (withInput && about.title) return about.title;
  const ids = [about.taskId, rootOf(first)?.key, parentKey, group];
  const chosen = ids.find((id) => id && !isGeneratedId(id));
  const execution =
    about.workflow && about.execution && `${about.workflow.name} #${about.execution}`;
  return chosen ?? execution ?? `Swarm ${shortId(group)}`;
}

/** Returns the swarm's root task. Undefined if the root is a plain execution, or the group has no `lineage`. */
export function rootOf({ lineage }: GroupHead): TaskName | undefined {
  const oldest = lineage?.ancestors.at(-1);
  return oldest?.child ? undefined : oldest;
}

/**
 * Returns the display name of a child task. The `ref` is used only if the user may see task input, because Fan Out
 * stores the text of a plain-text task as its `ref`.
 */
export function childName(
  child: Pick<SwarmChild, 'group' | 'index' | keyof RegisteredChild>,
  withInput: boolean,
): string {
  const { group, index, intent = 'task', task_id: id, ref, title } = child;
  const taskId = id === `${group.group}.${index}` || isGeneratedId(id ?? '') ? undefined : id;
  return (
    readableName({ key: '', taskId, ...(withInput && { ref, title }) }) || `${intent} ${index + 1}`
  );
}

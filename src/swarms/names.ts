import type { TaskName } from '../domain/task';
import { isGeneratedId, readableName, shortId } from '../domain/taskTitle';
import type { SwarmChild } from './children';
import type { GroupHead } from './group';

/**
 * @param first the first group of the swarm's root
 * @param withInput whether the reader may see input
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

/** Undefined when an execution without a task is the root, or the group has no lineage. */
export function rootOf({ lineage }: GroupHead): TaskName | undefined {
  const oldest = lineage?.ancestors.at(-1);
  return oldest?.child ? undefined : oldest;
}

/** The ref counts as input here, because the text of a plan becomes the ref of its task. */
export function childName(child: SwarmChild, withInput: boolean): string {
  const { group, index, intent = 'task', task_id: id, ref, title } = child;
  const taskId = id === `${group.group}.${index}` || isGeneratedId(id ?? '') ? undefined : id;
  return (
    readableName({ key: '', taskId, ...(withInput && { ref, title }) }).name ||
    `${intent} ${index + 1}`
  );
}

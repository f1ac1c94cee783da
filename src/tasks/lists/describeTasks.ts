import { maskProse } from '../../core/mask';
import { parseMembership, readJoinKey } from '../../domain/groups';
import type { TaskName, TaskState } from '../../domain/task';
import { readableName, shortId } from '../../domain/taskTitle';
import type { RedisClient } from '../../redis/client';
import { readTask, type TaskRecord } from '../../redis/taskRecord';

export interface TaskDescription extends TaskName {
  /** Undefined when Redis no longer knows the task; its name is then its abbreviated key. */
  readonly state: TaskState | undefined;
  /** Undefined if it is the key, or if an earlier version ran the task. */
  readonly taskId: string | undefined;
  /** With its secrets masked. It counts as input, because Fan Out turns the texts of a plan into refs. */
  readonly ref: string | undefined;
  readonly name: string;
  /** Never true without `mayReadInput`. */
  readonly isNameFromInput: boolean;
  readonly tenant: string | undefined;
  /** The group that it is a child of. */
  readonly group: string | undefined;
  /** The workflow of its last attempt. */
  readonly workflowId: string | undefined;
}

export interface InputAccess {
  /** Whether the user may see input, and names that are taken from it. */
  readonly mayReadInput: boolean;
}

export const DESCRIPTION_FIELDS = [
  'state',
  'taskId',
  'ref',
  'title',
  'tenant',
  'membership',
  'workflowId',
] as const;

export function describeRecord(
  { queueId, key }: TaskName,
  record: TaskRecord<(typeof DESCRIPTION_FIELDS)[number]>,
  { mayReadInput }: InputAccess,
): TaskDescription {
  const { state, taskId, tenant, workflowId } = record;
  const ref = mayReadInput && record.ref ? maskProse(record.ref) : undefined;
  const title = mayReadInput ? record.title : undefined;
  // The data of a join consists of the results and errors of its children.
  const join = taskId === undefined && readJoinKey(key);
  const { name, isFromInput: isNameFromInput } = join
    ? { name: `Join of ${shortId(join.group)}`, isFromInput: false }
    : readableName({ key, taskId, ref, title });
  const group = parseMembership(record.membership)?.group;
  return { queueId, key, state, taskId, ref, name, isNameFromInput, tenant, group, workflowId };
}

/** Describes tasks of any queues, in the given order, whether or not they are still listed. */
export async function describeTasks(
  redis: RedisClient,
  tasks: readonly TaskName[],
  access: InputAccess = { mayReadInput: false },
): Promise<TaskDescription[]> {
  return await Promise.all(
    tasks.map(async (task) =>
      describeRecord(task, await readTask(redis, task, ...DESCRIPTION_FIELDS), access),
    ),
  );
}

import { maskProse } from '../../../base/core/mask';
import { parseMembership, readJoinKey } from '../../../base/domain/groups';
import type { TaskName, TaskState } from '../../../base/domain/task';
import { readableName, shortId } from '../../../base/domain/taskTitle';
import type { RedisClient } from '../../../base/redis/client';
import { readTask, type TaskRecord } from '../../../base/redis/taskRecord';

export interface TaskDescription extends TaskName {
  /** Undefined if the task record has expired. `name` is then the abbreviated key. */
  readonly state: TaskState | undefined;
  /** Undefined if the task ID equals the key, or if an earlier version ran the task. */
  readonly taskId: string | undefined;
  /**
   * The task's `ref`, with secrets masked. Fan Out can store a task's input text as its `ref`, so this is undefined
   * unless the user may see task input.
   */
  readonly ref: string | undefined;
  readonly name: string;
  readonly tenant: string | undefined;
  /** The ID of the group in which the task is a child. */
  readonly group: string | undefined;
  /** The workflow that ran the task's latest attempt. */
  readonly workflowId: string | undefined;
}

export interface InputAccess {
  /** Whether the user may see task input. This also covers task names that quote the input. */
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
  // Name a join task after its fan-out group. The task's data holds only the children's results and errors, which make
  // a poor title.
  const join = taskId === undefined && readJoinKey(key);
  const name = join ? `Join of ${shortId(join.group)}` : readableName({ key, taskId, ref, title });
  const group = parseMembership(record.membership)?.group;
  return { queueId, key, state, taskId, ref, name, tenant, group, workflowId };
}

/** Returns descriptions in the given order. The tasks may be from any queues, and need not be in a task list. */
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

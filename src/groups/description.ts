import { shorten } from '../core/text';
import { type Prepared, triggersFor } from '../dispatch/sendTask';
import type { TaskName, WorkflowName } from '../domain/task';
import { MAX_TITLE, titleOf } from '../domain/taskTitle';
import type { RedisClient } from '../redis/client';
import { parseQueueId } from '../redis/keys';

/** Who fans out, for the dashboard. */
export interface GroupSource {
  readonly workflow?: WorkflowName | undefined;
  readonly execution?: string | undefined;
  /** When that execution started, ms since 1970. */
  readonly startedAt?: number | undefined;
  readonly node?: string | undefined;
  readonly vhost?: string | undefined;
  /** Of the task that fans out. */
  readonly taskId?: string | undefined;
  /** Allows titles, which quote input. `input` is that of the task or execution that fans out. */
  readonly titles?: { readonly input?: unknown } | undefined;
}

/** The field `about` of a group. */
export interface GroupDescription extends Omit<GroupSource, 'titles'> {
  readonly title?: string | undefined;
  readonly tenant?: string | undefined;
  /** Its children have titles. */
  readonly hasTitles?: boolean | undefined;
}

/** Titles are omitted if the trigger of the parent or of any child stores no input. */
export async function describeGroup(
  redis: RedisClient,
  { titles, workflow, node, ...source }: GroupSource,
  parent: TaskName | undefined,
  children: readonly Prepared[],
): Promise<GroupDescription> {
  const description = {
    ...source,
    workflow: workflow && { id: workflow.id, name: shorten(workflow.name, MAX_TITLE) },
    node: node && shorten(node, MAX_TITLE),
  };
  if (!titles) return description;
  const routes = new Map(
    children.map(({ request }) => [`${request.exchange}\n${request.routingKey}`, request]),
  );
  const ofParent = parent ? [{ exchange: '', routingKey: parseQueueId(parent.queueId).queue }] : [];
  for (const route of [...ofParent, ...routes.values()]) {
    const triggers = await triggersFor(redis, route);
    if (triggers.some((trigger) => trigger?.storesInput === false)) return description;
  }
  return { ...description, title: titleOf(titles.input), hasTitles: true };
}

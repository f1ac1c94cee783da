import { RejectedError, ValidationError } from '../../base/core/errors';
import { sha256 } from '../../base/core/sha256';
import { dispatchSchema } from '../../base/domain/settings';
import { readSettings } from '../../base/core/validation';
import type { Hop } from '../../base/domain/taskBody';
import type { TaskName } from '../../base/domain/task';
import type { JsonObject } from '../../base/core/json';
import { truncate } from '../../base/core/text';
import type { CheckingPublisher } from '../../base/rabbitmq/bulkPublishing';
import { type DispatchRequest, readRequest } from '../dispatch/request';
import { prepare, sendTask } from '../dispatch/sendTask';
import { missingQueueExplainer } from '../queues/startFailures';
import { withClient, type WithRedis } from '../../base/redis/client';
import { signerOf } from '../../base/redis/signingKeys';
import type { PassOn } from '../../base/messages/grants';
import { withoutPayloads } from '../../base/messages/runData';
import { delegate, type Parent, readParentTask, tenantMark } from './parent';

export interface HandOffWork {
  /** The task that is handed off. */
  readonly task: Parent;
  /** The task for the next agent. */
  readonly request: Omit<DispatchRequest, 'deduplicateBy' | 'customKey' | 'delayMs'>;
  /** Custom fields of the message, which are forwarded unchanged. */
  readonly unknown: JsonObject;
  /** Key of the parent task, if this task was created by a fan-out. */
  readonly parent: string | undefined;
  /** The history of the task's earlier transfers between agents, oldest first. */
  readonly hops: readonly Hop[];
  readonly here: Omit<Hop, 'at'>;
  readonly publisher: CheckingPublisher;
  readonly withRedis: WithRedis;
  readonly passOn?: PassOn | undefined;
}

export interface HandedOff {
  readonly task_id: string;
  /** Key by which the next task is deduplicated. */
  readonly key: string;
  readonly message_id: string;
  /** The number of times that the task has been handed off. */
  readonly hops: number;
}

const MAX_HOPS = 20;
/** Maximum length of a hand-off note. Longer notes are truncated. */
const MAX_NOTE = 200;
/** Stored in a task's `delegatedTo` field when the Hand Off operation has passed its work to another agent. */
export const HANDED_OFF = 'handed off';

/**
 * Returns the idempotency key of the new task that the Hand Off operation sends. The key ignores the task's content, so
 * that a retried Hand Off is deduplicated even if its data differs. It includes `since` (the start of the first
 * attempt), so that a task that returns to the same queue can be handed off again.
 */
export const handedOffKey = ({ queueId, key }: TaskName, since: string): string =>
  `handed-${sha256(JSON.stringify([queueId, key, since]))}`;

/**
 * Hands a task off to another agent, together with the history of earlier hand-offs and their notes. If the task is a
 * child in a group, the new task takes its place there. The caller then completes the original task. If the process
 * dies before that, the retry hands off again, and the second message is dropped as a duplicate.
 *
 * @throws ValidationError for an invalid field, or when the run no longer owns the task
 * @throws RejectedError when no queue accepts the task, or after too many hand-offs
 */
export async function handOff(work: HandOffWork): Promise<HandedOff> {
  const { task, request, here, publisher, withRedis } = work;
  const settings = readSettings(dispatchSchema, {});
  const read = readRequest({ ...request, deduplicateBy: 'task_id' });
  const data = read.reference.data && withoutPayloads(read.reference.data);
  // Only the request may name files, because the claims of a message's files are signed.
  const reference = { ...work.unknown, agent_swarm_files: undefined, ...read.reference, data };
  const prepared = prepare({ ...read, reference }, settings);
  const note = here.note && truncate(here.note, MAX_NOTE);
  const hops = [...work.hops, { ...here, note, at: new Date().toISOString() }];
  if (hops.length > MAX_HOPS) throw tooManyHops(hops.length);
  return await withRedis(async (redis) => {
    const parent = await readParentTask(redis, task);
    const { since, membership, delegate: delegated } = parent;
    const isReplaced = delegated !== undefined && delegated !== HANDED_OFF;
    if (membership && isReplaced) throw fannedOut(delegated);
    if (read.exchange !== '') await publisher.checkExchange(read.exchange);
    const key = handedOffKey(task, since);
    const isSuccessor = !isReplaced && (parent.successor ?? key) === key;
    const callbacks = isSuccessor ? parent.callbacks : [];
    const { messageId } = await sendTask(
      prepared,
      {
        key,
        fingerprint: sha256(key),
        hops,
        child: membership,
        callbacks,
        parent: work.parent,
        round: (task.round ?? 0) + 1,
        client: task.client,
        ...tenantMark(task.tenant, reference.tenant, read.exchange),
      },
      { settings, publisher, withRedis: withClient(redis), passOn: work.passOn },
      await signerOf(redis).ready(),
    ).catch(async (error: unknown) => {
      throw await missingQueueExplainer(withRedis, publisher.vhost)(error);
    });
    // Link the original task to the new task only after the message is sent. If the link came first and the send
    // failed, the original task's fan-out group would wait for a task that does not exist.
    const successor = isSuccessor ? { key, callbacks } : undefined;
    if (membership || callbacks.length > 0) await delegate(redis, task, HANDED_OFF, '', successor);
    // With no group and no callbacks, the original task needs a link to the new task only in case the original is
    // resubmitted. Ignore a failure to store the link, because the new task has already been sent.
    else if (successor) await delegate(redis, task, '', '', successor).catch(() => undefined);
    return { task_id: reference.task_id, key, message_id: messageId, hops: hops.length };
  });
}

function tooManyHops(count: number): RejectedError {
  return new RejectedError(
    'invalid_option',
    `The task was handed off ${count} times, more than ${MAX_HOPS}.`,
    'Check swarm.hops for agents that hand the task off in a loop.',
  );
}

function fannedOut(group: string): ValidationError {
  return new ValidationError(
    'Delivery',
    `belongs to a subtask that has already fanned out "${group}", so it cannot be handed off`,
    'Hand off before the fan-out, or in the join.',
  );
}

import { RejectedError, ValidationError } from '../core/errors';
import { dispatchSchema } from '../domain/settings';
import { readSettings } from '../core/validation';
import type { Hop } from '../domain/reference';
import type { TaskName } from '../domain/task';
import { type JsonObject, sha256 } from '../core/json';
import { truncate } from '../core/text';
import type { CheckingPublisher } from '../rabbitmq/bulkPublishing';
import { type DispatchRequest, readRequest } from '../dispatch/request';
import { prepare, sendTask } from '../dispatch/sendTask';
import { missingQueueExplainer } from '../queues/startFailures';
import type { WithRedis } from '../redis/client';
import { signerOf } from '../redis/signingKeys';
import type { PassOn } from '../messages/grants';
import { withoutPayloads } from '../messages/runData';
import { delegate, type Parent, readParentTask } from './parent';

export interface HandOffWork {
  /** The task that is handed off. */
  readonly task: Parent;
  /** The task for the next agent. */
  readonly request: Omit<DispatchRequest, 'deduplicateBy' | 'customKey' | 'delayMs'>;
  /** Further fields of the message, which this package does not use. */
  readonly unknown: JsonObject;
  /** Key of the task that fanned this task out. */
  readonly parent: string | undefined;
  /** Earlier hand-offs, oldest first. */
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
  /** How often the task has been handed off. */
  readonly hops: number;
}

const MAX_HOPS = 20;
/** Longer notes are cut. */
const MAX_NOTE = 200;
/** Stored instead of a group's id when the next task replaces this one in its group. */
export const HANDED_OFF = 'handed off';

/**
 * Key of the next task. `since` is part of it because the task may come back to a queue where it was before. The content
 * is not: when a run is repeated, its message is a duplicate, even with other content.
 */
export const handedOffKey = ({ queueId, key }: TaskName, since: string): string =>
  `handed-${sha256(JSON.stringify([queueId, key, since]))}`;

/**
 * Hands a task off to another agent, with its earlier hops and their notes. The next task replaces it in its group. The
 * caller reports Complete afterwards. If its process dies before that, the next run hands off again, and the second
 * message is a duplicate.
 *
 * @throws ValidationError naming the field, or when the run no longer owns the task
 * @throws RejectedError when no queue accepts the task, or after too many hops
 */
export async function handOff(work: HandOffWork): Promise<HandedOff> {
  const { task, request, here, publisher, withRedis } = work;
  const settings = readSettings(dispatchSchema, {});
  const read = readRequest({ ...request, deduplicateBy: 'task_id' });
  const data = read.reference.data && withoutPayloads(read.reference.data);
  const reference = { ...work.unknown, ...read.reference, data };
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
      },
      { settings, publisher, withRedis: (operation) => operation(redis), passOn: work.passOn },
      await signerOf(redis).ready(),
    ).catch(async (error: unknown) => {
      throw await missingQueueExplainer(withRedis, publisher.vhost)(error);
    });
    // Not before the message is sent: until then this run ends the task in its group.
    const successor = isSuccessor ? { key, callbacks } : undefined;
    if (membership || callbacks.length > 0) await delegate(redis, task, HANDED_OFF, '', successor);
    // Only a sender who repeats the task needs this, so it must not fail a hand-off that has happened.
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

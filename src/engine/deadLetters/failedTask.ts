import type { FailedTask } from '../../base/domain/host';
import type { Delivery, Outgoing } from '../../base/domain/message';
import { HEADER } from '../../base/domain/names';
import type { Reason } from '../../base/domain/task';
import { readDeadLetter } from './deadLetter';

/** The reasons that end an attempt without an error. Any other dead letter without an error precedes its attempt. */
const DURING_ATTEMPT: readonly string[] = [
  'budget_exceeded',
  'cannot_continue',
  'crash_loop',
  'dead_lettered_by_workflow',
  'result_not_stored',
  'wait_timeout',
] satisfies Reason[];

/** Describes the dead letter that replaces `delivery`. */
export function failedTaskOf(
  { messageId, headers, body }: Outgoing,
  delivery: Delivery,
): FailedTask {
  const deadLetter = readDeadLetter({ headers, body, properties: { messageId } });
  const { id, task_id, key, queue, intent, ref, tenant, reason } = deadLetter;
  const { message, error, http_status: httpStatus, node, execution } = deadLetter;
  const header = delivery.headers[HEADER.attempt];
  const attempt = typeof header === 'number' ? header : 1;
  const attempts = error !== null || DURING_ATTEMPT.includes(reason) ? attempt : attempt - 1;
  const task = { task_id, key, queue, intent, ref, tenant, attempts, reason, dead_letter_id: id };
  return { task, message, error, httpStatus, node, execution };
}

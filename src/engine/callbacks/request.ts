import { createHmac } from 'node:crypto';

import { sha256 } from '../../base/core/sha256';
import { isoTime } from '../../base/core/time';
import { resultOf } from '../../base/domain/outcome';
import type { ResultReport } from '../../base/domain/result';
import { decodeTask } from '../../base/redis/taskRecord';
import { type CallbackSettings, isAllowed, readRecipient } from './urls';

/** A callback that is due. It also contains a snapshot of task hash fields, taken when the task ended. */
export type DueCallback = Readonly<Record<string, string | undefined>> & {
  /** The recipient (URL and task ID), in the format of `recipientOf`. */
  readonly to: string;
  /** When the task ended, as Unix time in ms. */
  readonly ended: string;
  /** Redis key of the task hash. Absent for a message that was rejected before it became a task. */
  readonly task?: string;
  /** The ID of the dead letter, or of the canceled message, if the task has no record. */
  readonly dead?: string;
};

/** The HTTP request of a callback, or why it may not be sent. */
export type CallbackRequest =
  | {
      readonly kind: 'request';
      readonly url: string;
      readonly headers: Readonly<Record<string, string>>;
      readonly body: string;
    }
  | { readonly kind: 'forbidden'; readonly problem: string };

/**
 * Builds and signs the HTTP request for one callback attempt, following the Standard Webhooks specification.
 *
 * @param result the task's result, with any stored payload already loaded
 */
export function callbackRequest(
  call: DueCallback,
  settings: CallbackSettings & { readonly queue: string },
  result: ResultReport = resultOf(call.result),
): CallbackRequest {
  const { to, ended, task, dead = ended } = call;
  const { queue, addresses, clients, secret, moreSecrets = [] } = settings;
  const [url, taskId, client] = readRecipient(to, true);
  const own = clients?.find(({ name }) => name === client);
  if (own?.problem !== undefined) return { kind: 'forbidden', problem: own.problem };
  if (!isAllowed(url, addresses, clients, client)) {
    return { kind: 'forbidden', problem: 'the URL is no longer in the callback allowlist' };
  }
  const id = `msg_${sha256(JSON.stringify([to, task, dead])).slice(0, 32)}`;
  const timestamp = Math.floor(Date.now() / 1000);
  const body = JSON.stringify({ task_id: taskId, queue, client, ...endOf(call, result) });
  const secrets = own?.secrets ?? (secret.length > 0 ? [secret, ...moreSecrets] : []);
  const signatures = secrets.map(
    (key) =>
      `v1,${createHmac('sha256', key).update(`${id}.${timestamp}.${body}`).digest('base64')}`,
  );
  const headers = {
    'content-type': 'application/json',
    'webhook-id': id,
    'webhook-timestamp': String(timestamp),
    ...(signatures.length > 0 && { 'webhook-signature': signatures.join(' ') }),
  };
  return { kind: 'request', url, headers, body };
}

/** Returns the outcome fields of a callback body. They match the task status in the HTTP API. */
function endOf(callback: DueCallback, { result, result_omitted }: ResultReport) {
  const { state, endedAt, reason, error, usage, swarmUsage } = decodeTask(callback);
  return {
    state,
    ended_at: isoTime(endedAt),
    result,
    result_omitted,
    reason,
    message: error,
    usage,
    swarm_usage: swarmUsage,
  };
}

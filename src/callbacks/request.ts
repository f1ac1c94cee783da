import { createHmac } from 'node:crypto';

import { sha256 } from '../core/json';
import { isoTime } from '../core/time';
import { resultOf } from '../domain/outcome';
import type { ResultReport } from '../domain/result';
import { decodeTask } from '../redis/taskRecord';
import { type CallbackSettings, isAllowed, readRecipient } from './urls';

/** A call that is due. Beside these it has the fields of the task's hash at its end. */
export type DueCallback = Readonly<Record<string, string | undefined>> & {
  /** See `recipientOf`. */
  readonly to: string;
  /** ms since 1970. */
  readonly ended: string;
  /** Key of the task's hash; absent for a message that was refused before it became a task. */
  readonly task?: string;
  /** Id of the dead letter of such a message. */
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
 * Builds and signs the request of one attempt, following the Standard Webhooks specification.
 *
 * @param result with its payload loaded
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

/** The same fields as the status of a task over HTTP. */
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

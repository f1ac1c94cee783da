import type { ITriggerFunctions, ITriggerResponse } from 'n8n-workflow';

import { formatError, registerTrigger } from '../../../src/internal';
import { BackgroundStart, type OpenTrigger } from './backgroundStart';
import { canRecover, type StartAttempt, FailedStart, nextStep } from './failedStart';
import { isConnectionError, readServers } from './servers';
import { triggerIdOf } from './startReport';

/** The triggers in this process that failed to start, by trigger ID. */
const failedStarts = new Map<string, FailedStart>();

/**
 * Starts the trigger of a published workflow. If a server is unavailable or rejects the login, the behaviour depends on
 * the kind of activation:
 *
 * - When a user first publishes the workflow, this function throws, because the cause may be a mistyped host.
 *   `FailedStart` then monitors the failure. If the node `recoversFromFailedStart`, further attempts to publish also
 *   throw until the trigger has connected.
 * - Any other activation, such as an n8n restart, keeps connecting in the background (see `BackgroundStart`).
 *
 * @param prepare reads the form, which n8n can evaluate only during activation
 */
export async function startTrigger(
  context: ITriggerFunctions,
  queue: string | undefined,
  prepare: () => OpenTrigger,
): Promise<ITriggerResponse> {
  const id = triggerIdOf(context);
  const mode = context.getActivationMode();
  const isRetry = mode === 'update' && failedStarts.has(id) && canRecover(context);
  let trigger: BackgroundStart | undefined;
  try {
    trigger = new BackgroundStart(context, queue, prepare());
    await trigger.start(mode === 'activate' || isRetry ? 'fail_fast' : 'retry_forever');
    failedStarts.get(id)?.end();
    return { closeFunction: await registerTrigger(id, trigger) };
  } catch (error) {
    const servers = trigger?.servers ?? (await readServers(context).catch(() => undefined));
    const attempt = { context, queue, servers, error };
    follow(id, attempt);
    if (!isConnectionError(error)) throw error;
    throw new Error(`${formatError(error)} ${nextStep(attempt)}`, { cause: error });
  }
}

function follow(id: string, attempt: StartAttempt): void {
  const known = failedStarts.get(id);
  if (known) known.failedAgain(attempt);
  else failedStarts.set(id, new FailedStart(attempt, () => failedStarts.delete(id)));
}

import type { IExecuteFunctions } from 'n8n-workflow';

import { logAct } from '../../src/internal';
import { redisIfChosen } from './credentials';

/** Returns the name under which the current execution appears in the audit log. */
export const actorOf = (context: IExecuteFunctions): string =>
  `workflow ${context.getWorkflow().name ?? ''}, execution ${context.getExecutionId()}`;

/** Adds an entry to the audit log. The action has happened, so a failure to log it does not fail the node. */
export async function audit(
  context: IExecuteFunctions,
  act: string,
  queue: string,
  details: object = {},
): Promise<void> {
  const withRedis = await redisIfChosen(context);
  const entry = { act, by: actorOf(context), queue, ...details };
  await withRedis?.((redis) => logAct(redis, entry)).catch(() => undefined);
}

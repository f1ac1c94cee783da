import type { IExecuteFunctions } from 'n8n-workflow';

import { type LiveToken, type RunOwner, sha256 } from '../../src/internal';
import { startNode } from '../lib/executions/deliveryFinder';
import { findRootExecution } from '../lib/executions/swarm';
import type { ChainLink } from '../lib/n8nInternals/otherExecutions/callChain';
import { isTest } from '../lib/n8nInternals/runningExecution/execution';

/* Decides between which runs of a node results may pass. The callers of a webhook, form or chat never share a result. */

export interface ListScope {
  /** Names the log of the runs that may continue each other. */
  readonly list: string;
  readonly owner: RunOwner;
  /** Set for a schedule's run. A person who retries that run continues it. */
  readonly isNewWork?: true | undefined;
}

const SCHEDULE = /\.(scheduleTrigger|cron|interval)$/;
/** The modes of a top-level execution that a person or a schedule has not started, whatever its trigger is. */
const NOT_STARTED = ['integrated', 'error', 'evaluation'];

/**
 * @param parent the task that sends the list, if any
 * @returns undefined if this run neither continues another, nor can be continued
 */
export async function scopeOf(
  context: IExecuteFunctions,
  chain: readonly ChainLink[],
  parent: Pick<LiveToken, 'queueId' | 'key' | 'since'> | undefined,
  vhost: string | undefined,
): Promise<ListScope | undefined> {
  const { id: root, mode = 'integrated', workflowId = '' } = chain.at(-1) ?? {};
  const site = [context.getNode().id, ...chain.map((link) => link.workflowId)];
  const listOf = (...scope: unknown[]) => sha256(JSON.stringify([scope, site])).slice(0, 32);
  const executions = chain.map(({ id }) => id);
  if (parent) {
    const owner = { name: `task ${parent.since}`, executions, workflowId };
    return { list: listOf(parent.queueId, parent.key), owner };
  }
  const isManual = isTest(context);
  const isScheduled = !isManual && SCHEDULE.test(startNode(context).type ?? '');
  if (NOT_STARTED.includes(mode) || !workflowId || !(isManual || isScheduled)) return undefined;
  // A retry has the name of the execution that it retries, but is a run of its own.
  const owner = { name: `${await findRootExecution(context)} ${root}`, executions, workflowId };
  const isNewWork = (isScheduled && mode !== 'retry') || undefined;
  return { list: listOf(context.getInstanceId(), vhost), owner, isNewWork };
}

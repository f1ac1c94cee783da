import type { IExecuteFunctions } from 'n8n-workflow';

import { counted, readDashboardUrl } from '../../src/internal';
import { requireRedis } from '../AgentSwarm/credentials';
import { readBrokerSettings } from '../lib/forms/credentials';
import { hintOnce } from '../lib/forms/hints';
import type { SentGroup } from './types';

/**
 * Shows above the output of the suspended node how many tasks it waits for, and where to watch them. Never rejects.
 *
 * @param taken how many of the rows have a result of an earlier run
 */
export async function showRunning(
  context: IExecuteFunctions,
  groups: readonly SentGroup[],
  taken: number,
): Promise<void> {
  const tasks = groups.reduce((sum, { positions }) => sum + positions.length, 0) - taken;
  const url = await findDashboard(context).catch(() => undefined);
  const where = url
    ? `<a href="${url}swarm?id=${encodeURIComponent(groups[0]?.id ?? '')}" target="_blank">Follow this swarm in the dashboard</a>`
    : 'To follow the swarm, open the dashboard (agent-swarm serve).';
  stateOf(context).progress = `Running ${counted(tasks, 'task')}. ${where}`;
  showRunningAgain(context);
}

/** Repeats the last hint of `showRunning`, because n8n drops a node's hints when it wakes the execution. */
export function showRunningAgain(context: IExecuteFunctions): void {
  const { progress } = stateOf(context);
  if (progress) hintOnce(context, progress);
}

const stateOf = (context: IExecuteFunctions): { progress?: string } => context.getContext('node');

async function findDashboard(context: IExecuteFunctions): Promise<string | undefined> {
  const { vhost } = await readBrokerSettings(context);
  const withRedis = await requireRedis(context);
  return await withRedis((redis) => readDashboardUrl(redis, vhost));
}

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
  hintOnce(context, `Running ${counted(tasks, 'task')}. ${where}`);
}

async function findDashboard(context: IExecuteFunctions): Promise<string | undefined> {
  const { vhost } = await readBrokerSettings(context);
  const withRedis = await requireRedis(context);
  return await withRedis((redis) => readDashboardUrl(redis, vhost));
}

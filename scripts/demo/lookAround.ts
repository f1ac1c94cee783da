import { shellWord } from '../../src/core/commands';
import type { ExecutionRecord } from '../../test/support/n8nApi';
import { OWNER } from '../../test/support/n8nHttp';
import type { DemoSettings } from './settings';
import type { Work } from './work';
import type { World } from './world';

/** Lines that say where to look in n8n, in a terminal and in the dashboard. */
export async function placesToLook(
  world: World,
  { published: { documents, research } }: Work,
  places: DemoSettings['servers'],
  dashboardUrl: string,
): Promise<string[]> {
  const { url, api } = world.n8n;
  /** The newest one, unless `which` says otherwise. */
  const look = async (
    workflow: { id: string } | undefined,
    status: string,
    what: string,
    which = 0,
  ) => {
    if (!workflow) return [];
    const query = `workflowId=${workflow.id}&status=${status}&limit=100`;
    const { data } = await api.publicApi<{ data: ExecutionRecord[] }>(
      'GET',
      `/executions?${query}`,
    );
    const found = data.at(which);
    if (!found) return [];
    return [`  ${what.padEnd(29)}  ${url}/workflow/${workflow.id}/executions/${found.id}`];
  };
  return [
    `n8n is open at ${url}/workflow/${documents.id}`,
    `  email ${OWNER.email}, password ${OWNER.password}`,
    'Executions to look at first:',
    ...(await look(documents, 'success', 'a summarised document')),
    ...(await look(documents, 'error', 'a failed LLM request')),
    // The run for the question started before those of its agents.
    ...(await look(research, 'success', 'the report of the swarm', -1)),
    `To watch the queues, run this in another terminal in this folder: ${topCommand(world, places)}`,
    '',
    `Open the dashboard to see ${research ? 'the swarm, ' : ''}the tasks and their cost:`,
    `  ${dashboardUrl}`,
  ];
}

/**
 * Overrides the variables of the shell that the demo ignores. The URL of an existing server is left to the shell,
 * because it may contain a password.
 */
export function topCommand(
  { servers, names }: Pick<World, 'servers' | 'names'>,
  places: DemoSettings['servers'],
): string {
  return [
    'env -u RABBITMQ_MANAGEMENT_URL',
    ...(places.rabbitmq.kind === 'own' ? [`RABBITMQ_URL=${shellWord(servers.rabbitmq.url)}`] : []),
    ...(places.redis.kind === 'own' ? [`REDIS_URL=${shellWord(servers.redis.url)}`] : []),
    'node dist/src/cli/main.js top',
    ...(names.keyPrefix === 'swarm' ? [] : [`--prefix ${names.keyPrefix}`]),
  ].join(' ');
}

import { shellWord } from '../../src/base/core/commands';
import type { ExecutionRecord } from '../../test/support/n8n/n8nApi';
import { OWNER } from '../../test/support/n8n/n8nHttp';
import type { DemoSettings } from './settings';
import type { Work } from './work';
import type { World } from './world';

/** Returns the demo's closing text: links to n8n and the dashboard, and a command for watching the queues. */
export async function placesToLook(
  world: World,
  { published: { documents, research } }: Work,
  places: DemoSettings['servers'],
  dashboardUrl: string,
): Promise<string[]> {
  const { url, api } = world.n8n;
  /**
   * Returns a line that links to an execution with the given status. `which` is an index into the executions, newest
   * first.
   */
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
    // Take the oldest execution: the execution that writes the report started before the agents' executions.
    ...(await look(research, 'success', 'the report of the swarm', -1)),
    `To watch the queues, run this in another terminal in this folder: ${topCommand(world, places)}`,
    '',
    `Open the dashboard to see ${research ? 'the swarm, ' : ''}the tasks and their cost:`,
    `  ${dashboardUrl}`,
  ];
}

/**
 * Builds the `top` command line for the demo's servers. If the demo started a server, the command sets its URL
 * explicitly. If the user supplied the server, its URL may contain a password and is not printed. `top` then reads that
 * URL from the shell's environment.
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

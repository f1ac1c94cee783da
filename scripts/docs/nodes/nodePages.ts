import type { INodeTypeDescription } from 'n8n-workflow';

import { agentSwarmDescription } from '../../../nodes/AgentSwarm/description';
import { monitorTriggerDescription } from '../../../nodes/AgentSwarmMonitorTrigger/description';
import { triggerDescription } from '../../../nodes/AgentSwarmTrigger/description';
import { rateLimitedChatModelDescription } from '../../../nodes/RateLimitedChatModel/description';
import { runInParallelDescription } from '../../../nodes/RunInParallel/description';
import { withGenerated } from '../generatedPart';
import { renderNode } from './nodePage';
import { renderOperations } from './operationsPage';

/** Maps the path of each reference page in docs/ to the description of the node's latest version. */
export const NODE_PAGES: ReadonlyMap<string, INodeTypeDescription> = new Map([
  ['reference/nodes/agent-swarm.md', agentSwarmDescription],
  ['reference/nodes/agent-swarm-trigger.md', triggerDescription],
  ['reference/nodes/agent-swarm-monitor-trigger.md', monitorTriggerDescription],
  ['reference/nodes/rate-limited-chat-model.md', rateLimitedChatModelDescription],
  ['reference/nodes/run-in-parallel.md', runInParallelDescription],
]);

export function renderNodePages(): [file: string, text: string][] {
  return [...NODE_PAGES].map(([file, node]) => {
    const render = node === agentSwarmDescription ? renderOperations : renderNode;
    return [file, withGenerated(file, render(node))];
  });
}

import type { INode, INodeTypeDescription } from 'n8n-workflow';

import { AgentSwarm } from '../../nodes/AgentSwarm/AgentSwarm.node';
import { AgentSwarmMonitorTrigger } from '../../nodes/AgentSwarmMonitorTrigger/AgentSwarmMonitorTrigger.node';
import { AgentSwarmTrigger } from '../../nodes/AgentSwarmTrigger/AgentSwarmTrigger.node';
import { RateLimitedChatModel } from '../../nodes/RateLimitedChatModel/RateLimitedChatModel.node';
import { RunInParallel } from '../../nodes/RunInParallel/RunInParallel.node';

export const NODE_TYPES = [
  new AgentSwarm(),
  new AgentSwarmTrigger(),
  new AgentSwarmMonitorTrigger(),
  new RateLimitedChatModel(),
  new RunInParallel(),
];

/**
 * @param type with or without the name of the package. n8n derives a tool from the description of its node, and evaluates
 * `@tool` conditions by the suffix of the name
 */
export function descriptionOf({
  type,
  typeVersion,
}: Pick<INode, 'type' | 'typeVersion'>): INodeTypeDescription {
  const name = type.slice(type.indexOf('.') + 1);
  const node = NODE_TYPES.find(({ description }) => description.name === name.replace(/Tool$/, ''));
  if (!node) throw new Error(`The package has no node "${type}"`);
  return { ...node.getNodeType(typeVersion).description, name };
}

import type { IDataObject, INode } from 'n8n-workflow';

import { RABBITMQ_PART, REDIS_PART } from '../../credentials/parts';

/** The values of an Agent Swarm credential, from those of each server without the prefix. */
export const swarmForm = (redis: object, broker: object = {}): IDataObject => ({
  ...REDIS_PART.toStored(redis as IDataObject),
  ...RABBITMQ_PART.toStored(broker as IDataObject),
  advanced: true,
});

export const credentialTypesOf = (typeVersion: number): string[] =>
  typeVersion >= 3 ? ['agentSwarmApi'] : ['agentSwarmRabbitMqApi', 'agentSwarmRedisApi'];

/** Tests offer a node the credentials of all versions. This keeps only those that its version has, as the editor does. */
export function withOwnCredentials<N extends Pick<INode, 'type' | 'typeVersion' | 'credentials'>>(
  node: N,
): N {
  if (!node.credentials?.agentSwarmApi) return node;
  const own = credentialTypesOf(node.typeVersion);
  const kept = Object.entries(node.credentials).filter(([type]) => own.includes(type));
  return { ...node, credentials: Object.fromEntries(kept) };
}

/** The values of all three credential types for the same servers. */
export const credentialForms = (
  redis: IDataObject,
  broker?: IDataObject,
): Record<string, IDataObject> => ({
  agentSwarmApi: swarmForm(redis, broker),
  agentSwarmRedisApi: redis,
  ...(broker && { agentSwarmRabbitMqApi: broker }),
});

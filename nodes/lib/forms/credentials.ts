import type {
  INodeCredentialDescription,
  INodeCredentialsDetails,
  ITriggerFunctions,
} from 'n8n-workflow';

import { type BrokerSettings, type RedisSettings, ValidationError } from '../../../src/internal';
import {
  readBrokerCredential,
  readBrokerPart,
  readRedisCredential,
  readRedisPart,
} from './credentialSettings';
import { behaviourOf } from './versions';

/** The only credential from node version 3 on. */
const swarmCredential: INodeCredentialDescription = {
  name: 'agentSwarmApi',
  required: true,
  testedBy: 'testSwarmCredential',
};

export const swarmCredentials = [swarmCredential];

/** The RabbitMQ credential of node versions 1 to 2.1. */
export const rabbitMqCredential: INodeCredentialDescription = {
  name: 'agentSwarmRabbitMqApi',
  displayName: 'Agent Swarm RabbitMQ',
  required: true,
  testedBy: 'testBrokerCredential',
};

/** The Redis credential of node versions 1 to 2.1. */
export const redisCredential: INodeCredentialDescription = {
  name: 'agentSwarmRedisApi',
  displayName: 'Agent Swarm Redis',
  required: true,
  testedBy: 'testRedisCredential',
};

/** The methods needed to read credentials, which every kind of node context provides. */
type HasCredentials = Pick<ITriggerFunctions, 'getCredentials' | 'getNode'>;

/** The credential from which the node reads its Redis settings, if one is selected. */
export function selectedRedisCredential(
  context: HasCredentials,
): INodeCredentialsDetails | undefined {
  const node = context.getNode();
  const { name } = behaviourOf(node).hasCombinedCredential ? swarmCredential : redisCredential;
  return node.credentials?.[name];
}

export async function readRedisSettings(context: HasCredentials): Promise<RedisSettings> {
  return behaviourOf(context.getNode()).hasCombinedCredential
    ? readRedisPart(await context.getCredentials(swarmCredential.name))
    : readRedisCredential(await context.getCredentials(redisCredential.name));
}

/** Returns the RabbitMQ settings, or undefined if the credential's RabbitMQ Hosts field is empty. */
export async function brokerIfConfigured(
  context: HasCredentials,
): Promise<BrokerSettings | undefined> {
  return behaviourOf(context.getNode()).hasCombinedCredential
    ? readBrokerPart(await context.getCredentials(swarmCredential.name))
    : readBrokerCredential(await context.getCredentials(rabbitMqCredential.name));
}

/** @throws ValidationError when the RabbitMQ part of the credential is empty */
export async function readBrokerSettings(context: HasCredentials): Promise<BrokerSettings> {
  const broker = await brokerIfConfigured(context);
  if (broker) return broker;
  const name = context.getNode().credentials?.[swarmCredential.name]?.name ?? 'Agent Swarm';
  throw new ValidationError(
    'RabbitMQ Hosts',
    `is empty in the credential "${name}"`,
    'This node needs RabbitMQ. Open the credential and fill in RabbitMQ Hosts, Username and Password.',
  );
}

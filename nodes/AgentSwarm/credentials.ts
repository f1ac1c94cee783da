import type { IExecuteFunctions } from 'n8n-workflow';

import { type RedisSettings, ValidationError, withRedis, type WithRedis } from '../../src';
import { redisOf, selectedRedisCredential } from '../shared/credentials';
import { isVersion3 } from '../shared/versions';

/** n8n reads a credential from its database at each call, so it is read once for each execution of a node. */
const known = new WeakMap<IExecuteFunctions, Promise<RedisSettings>>();

/** @throws ValidationError when no credential is chosen; n8n's own error does not say which */
export async function redisSettings(context: IExecuteFunctions): Promise<RedisSettings> {
  if (!selectedRedisCredential(context)) {
    throw new ValidationError(
      isVersion3(context) ? 'The Agent Swarm credential' : 'The Agent Swarm Redis credential',
      'is not selected',
      'Open the node and select the credential that your other Agent Swarm nodes use.',
    );
  }
  const settings = known.get(context) ?? redisOf(context);
  known.set(context, settings);
  return await settings;
}

/** @throws ValidationError when no credential is chosen */
export async function requireRedis(context: IExecuteFunctions): Promise<WithRedis> {
  const settings = await redisSettings(context);
  return (use) => withRedis(settings, use);
}

/** Undefined when no credential is chosen. */
export async function redisSettingsIfChosen(
  context: IExecuteFunctions,
): Promise<RedisSettings | undefined> {
  return selectedRedisCredential(context) ? await redisSettings(context) : undefined;
}

/** Undefined when no credential is chosen. */
export async function redisIfChosen(context: IExecuteFunctions): Promise<WithRedis | undefined> {
  const settings = await redisSettingsIfChosen(context);
  return settings && ((use) => withRedis(settings, use));
}

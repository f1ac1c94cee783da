import type { IExecuteFunctions } from 'n8n-workflow';

import { type RedisSettings, ValidationError, withRedis, type WithRedis } from '../../src';
import { redisCredential, redisOf } from '../shared/credentials';

/** n8n reads a credential from its database at each call, so it is read once for each execution of a node. */
const known = new WeakMap<IExecuteFunctions, Promise<RedisSettings>>();

/** @throws ValidationError when no credential is chosen; n8n's own error does not say which */
export async function redisSettings(context: IExecuteFunctions): Promise<RedisSettings> {
  if (!context.getNode().credentials?.[redisCredential.name]) {
    throw new ValidationError(
      'Agent Swarm Redis',
      'must be chosen under Credential to Connect With',
      'Choose the one that Agent Swarm Trigger uses. n8n fills in only one credential of a new node.',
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
  return context.getNode().credentials?.[redisCredential.name]
    ? await redisSettings(context)
    : undefined;
}

/** Undefined when no credential is chosen. */
export async function redisIfChosen(context: IExecuteFunctions): Promise<WithRedis | undefined> {
  const settings = await redisSettingsIfChosen(context);
  return settings && ((use) => withRedis(settings, use));
}

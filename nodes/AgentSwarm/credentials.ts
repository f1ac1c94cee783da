import type { IExecuteFunctions } from 'n8n-workflow';

import {
  perObject,
  type RedisSettings,
  ValidationError,
  type WithRedis,
  withRedisOf,
} from '../../src/internal';
import { readRedisSettings, selectedRedisCredential } from '../lib/forms/credentials';
import { behaviourOf } from '../lib/forms/versions';

/** Caches the Redis settings per node run, because n8n queries its database each time a credential is read. */
const readCachedSettings = perObject(readRedisSettings);

/** @throws ValidationError if no credential is selected. n8n's own error would not say which credential is missing. */
export async function redisSettings(context: IExecuteFunctions): Promise<RedisSettings> {
  if (!selectedRedisCredential(context)) {
    throw new ValidationError(
      behaviourOf(context.getNode()).hasCombinedCredential
        ? 'The Agent Swarm credential'
        : 'The Agent Swarm Redis credential',
      'is not selected',
      'Open the node and select the credential that your other Agent Swarm nodes use.',
    );
  }
  return await readCachedSettings(context);
}

/** @throws ValidationError if no credential is selected */
export async function requireRedis(context: IExecuteFunctions): Promise<WithRedis> {
  const settings = await redisSettings(context);
  return withRedisOf(settings);
}

/** Returns the Redis settings, or undefined if no credential is selected. */
export async function redisSettingsIfChosen(
  context: IExecuteFunctions,
): Promise<RedisSettings | undefined> {
  return selectedRedisCredential(context) ? await redisSettings(context) : undefined;
}

/** Like `requireRedis`, but returns undefined if no credential is selected. */
export async function redisIfChosen(context: IExecuteFunctions): Promise<WithRedis | undefined> {
  const settings = await redisSettingsIfChosen(context);
  return settings && withRedisOf(settings);
}

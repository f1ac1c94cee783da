import type { IExecuteFunctions } from 'n8n-workflow';

import type { RedisSettings } from '../../src/internal';
import { readRedisSettings, selectedRedisCredential } from '../lib/forms/credentials';

/** How long a reading is kept, in ms. This also bounds the effect of clock skew between n8n's main process and a worker. */
const READING_MS = 1000;

interface Reading {
  /** When the credential was requested from n8n, as Unix time in ms. */
  readonly at: number;
  readonly settings: RedisSettings;
}

/** The latest reading for each workflow and credential. */
const readings = new Map<string, Reading>();

/**
 * Returns the Redis settings for an execution that the trigger started.
 *
 * Loading and decrypting the credential takes about 5 % of an empty execution (measured), so executions that were
 * waiting to start share a reading. An execution uses only a reading taken after n8n created the execution. Otherwise a
 * task that is sent right after a password change could run with the old password.
 */
export async function redisOfExecution(context: IExecuteFunctions): Promise<RedisSettings> {
  // Older versions of n8n have no execution context.
  const createdAt = context.getExecutionContext?.()?.establishedAt;
  if (createdAt === undefined) return await readRedisSettings(context);
  const key = JSON.stringify([context.getWorkflow().id, selectedRedisCredential(context)]);
  const known = readings.get(key);
  if (known && known.at > createdAt) return known.settings;
  const at = Date.now();
  const settings = await readRedisSettings(context);
  if (!readings.has(key)) setTimeout(() => readings.delete(key), READING_MS).unref();
  readings.set(key, { at, settings });
  return settings;
}

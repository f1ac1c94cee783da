import { readMissingInternals } from '../../monitoring/missingInternals';
import type { RedisClient } from '../../redis/client';
import { type Finding, Findings } from './findings';

/** Features that are off because an n8n process lacks an internal that the package relies on. */
export async function internalsFindings(redis: RedisClient): Promise<Finding[]> {
  const found = new Findings('Redis: reports of n8n processes');
  for (const { message, hint } of await readMissingInternals(redis)) {
    found.add('problem', 'n8n_internals', message, { hint });
  }
  return found.all;
}

import { ValidationError } from '../../../../src/internal';
import { field, readFields } from '../../../lib/forms/fields';
import {
  limitsField,
  limitsOwnerOf,
  rateLimitField,
  readLimits,
} from '../../../lib/forms/rateLimitFields';
import { rateLimitOperation } from './rateLimitOperation';

const options = {
  ifExists: field.choice(
    'If It Exists',
    'What to do if a rate limit with this name already exists',
    {
      choices: {
        keep: 'Keep Its Limits',
        update: ['Update Its Limits', 'Replaces all of its limits. Usage so far still counts.'],
      },
      default: 'update',
    },
  ),
  skipWarmUp: field.flag(
    'Skip Warm-Up',
    'Whether a new rate limit admits requests immediately. If off, one with per-minute limits waits for up to about a minute when Redis has just started or has lost its earlier usage.',
  ),
};

export const createOrUpdateOperation = rateLimitOperation({
  name: 'Create or Update',
  action: 'Create or update rate limit',
  description: 'Set the limits of a model',
  toolDescription: 'Set the limits that all calls of one model share.',
  done: 'set',
  fields: {
    rateLimit: { ...rateLimitField, description: 'Name of a new or existing rate limit' },
    limits: limitsField(
      'Limits',
      "The provider's limits for the API key and model. Limits that the provider reports to metered requests are tracked separately.",
    ),
    options: field.options(options),
  },
  prepare({ parameters, context }, rateLimits) {
    const values = readFields(parameters, options, 'options.');
    return async (index, rateLimit) => {
      const limits = readLimits(context.getNodeParameter('limits', index, {}));
      if (!limits) {
        throw new ValidationError(
          'Limits',
          'is empty',
          "Add the provider's limits, or only Adaptive Concurrency to detect them automatically.",
        );
      }
      const { ifExists, skipWarmUp } = values(index);
      const result = await rateLimits.create(rateLimit, limits, {
        ifThere: ifExists === 'keep' ? 'keep' : 'update',
        skipWarmUp,
        owner: limitsOwnerOf(context, 'create_or_update'),
      });
      const seconds = result.kind === 'created' ? result.warmUpMs / 1000 : 0;
      return {
        json: { rate_limit: rateLimit, result: result.kind, warm_up_seconds: seconds },
      };
    };
  },
});

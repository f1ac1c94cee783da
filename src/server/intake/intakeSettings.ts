import { z } from 'zod/v4';

import { dataSchema, reviewSchema } from '../../base/jsonSchema/dataSchema';
import { amqpName } from '../../base/domain/settings';
import { integer, spellingsOf } from '../../base/core/validation';
import { isObject, type JsonObject } from '../../base/core/json';
import { flagIn, isBlank, textIn } from '../../base/core/values/text';
import { asNumber } from '../../base/core/values/numbers';

/** Builds a strict object schema, whose error for an unknown field suggests the correct spelling. */
function only<Shape extends z.ZodRawShape>(shape: Shape) {
  const names = Object.keys(shape);
  const meantBy = spellingsOf(names);
  return z.strictObject(shape, {
    error: (issue) => {
      if (issue.code !== 'unrecognized_keys') return undefined;
      const [written = ''] = issue.keys;
      return `has an unknown field ${JSON.stringify(written)}: use ${meantBy(written) ?? names.join(', ')}`;
    },
  });
}

const queueSchema = only({
  /** New tasks are rejected once this many are waiting in the queue. From 1 to 100 million. */
  max_length: z.preprocess(asNumber, integer(1, 100_000_000)).default(1_000_000),
  /**
   * Maps each allowed intent (kind of task) to the JSON Schema for its `data`. If omitted, any intent and data are
   * accepted.
   */
  intents: z
    .record(
      z.string(),
      z
        .custom<JsonObject>(isObject, 'is not a JSON Schema')
        .transform((schema): z.input<typeof dataSchema> => ({ schema }))
        .pipe(dataSchema),
    )
    .optional(),
  /** Enables the `not_before`, `delay` and `priority` task fields, and rejects misspelt field names. */
  strict: z.preprocess((value) => flagIn(value) ?? value, z.boolean()).default(false),
});

export type IntakeQueue = z.output<typeof queueSchema>;

/**
 * Schema of the `--intake` file, which defines the queues that accept tasks over HTTP and the API clients that may send
 * them.
 */
export const intakeSchema = only({
  /** The server's public base URL, for use behind a reverse proxy. */
  public_url: z
    .url({ protocol: /^https?$/, error: 'does not start with http:// or https://' })
    .optional(),
  queues: z.record(amqpName, queueSchema),
  clients: z.record(
    z.string(),
    only({
      /** The environment variable that contains the client's API key. */
      key_env: z.string().min(1).optional(),
      /** A file with the client's API keys, one per line. Changes take effect within a second. */
      key_file: z.string().min(1).optional(),
      /** The queues that the client may send to. Defaults to all queues. */
      queues: z.array(amqpName).optional(),
      /** A fixed tenant for all of the client's tasks. It overrides any tenant in the request. */
      tenant: z
        .preprocess(
          (name) => textIn(name) ?? name,
          z
            .string()
            .max(255)
            .refine((name) => !isBlank(name), 'is empty'),
        )
        .optional(),
    }).refine((one) => one.key_env !== undefined || one.key_file !== undefined, {
      error: 'needs key_env or key_file',
    }),
  ),
});

export type IntakeSettings = z.output<typeof intakeSchema>;

/**
 * Warns about JSON Schemas that validate less than they appear to. The empty schema `{}` is exempt, because it
 * deliberately accepts any data.
 */
export function warnOfSchemas({ queues }: IntakeSettings, warn: (text: string) => void): void {
  for (const [queue, { intents = {} }] of Object.entries(queues)) {
    for (const [intent, { schema }] of Object.entries(intents)) {
      if (Object.keys(schema).length === 0) continue;
      reviewSchema(`queues.${queue}.intents.${intent}`, schema, { isStrict: false, warn });
    }
  }
}

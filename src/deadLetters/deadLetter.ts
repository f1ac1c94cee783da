import { z } from 'zod/v4';

import { parseBody, quoteLongIds, readText, rewriteBody } from '../messages/body';
import { maskCallbackHeader, maskCallbackUrls } from '../messages/callbackUrls';
import { decode, readNames } from '../messages/decode';
import type { Delivery } from '../domain/message';
import { HEADER, MAX_BODY_BYTES, MAX_FAILURE_BYTES } from '../domain/names';
import { type BrokerSettings, messageSchema } from '../domain/settings';
import { isDeep, MAX_KEY, normalize } from '../domain/reference';
import { isObject, type Json, type JsonObject, sha256 } from '../core/json';
import { errorPatternOf } from '../domain/errorPattern';
import type { WithRedis } from '../redis/client';

export interface DeadLetterQueue {
  readonly broker: BrokerSettings;
  /** Name of the dead-letter queue. */
  readonly queue: string;
  /** The Redis of the trigger, which has an index of the queue. Without it each look takes all messages. */
  readonly withRedis?: WithRedis | undefined;
}

/**
 * Anyone may write to a dead-letter queue, so an invalid field counts as missing. So does a long one, because Redis and
 * lists have the summaries of many dead letters.
 */
const textUpTo = (max: number) => z.string().min(1).max(max).nullable().catch(null);
const text = textUpTo(MAX_KEY);
const longText = textUpTo(2048);

/** Largest size to which a body is unpacked for people, in bytes: many dead letters can be in memory at once. */
const MAX_UNPACKED = 1024 * 1024;

/** Shown for a header that would overflow the stack of whoever writes the dead letter as JSON. */
export const DEEP = '(nested too deeply)';

const count = z.number().min(0);

const releasedUsageSchema = z.object({
  calls: count,
  input_tokens: count,
  cached_tokens: count,
  output_tokens: count,
  cost_usd: count.nullable(),
  unpriced_calls: count.optional(),
  is_estimated: z.literal(true).optional(),
});

/** As `UsageReport` has it. The declared type of `DeadLetter.usage` stays as it was released, without the later fields. */
const usageSchema: z.ZodType<z.infer<typeof releasedUsageSchema>> = releasedUsageSchema.extend({
  price_list_date: z.iso.date().optional().catch(undefined),
  unmetered_nodes: z.array(z.string()).optional().catch(undefined),
});

/** What this pack writes into the header of a dead letter. */
const contextSchema = z.object({
  reason: text,
  message: text,
  error: text,
  http_status: z.number().nullable().catch(null),
  node: text,
  workflow: text,
  workflow_id: text,
  execution: text,
  attempts: z
    .array(
      z.object({
        at: z.string(),
        error: z.string(),
        delay_ms: z.number().optional(),
        counts: z.boolean().optional(),
        execution: z.string().optional(),
      }),
    )
    .catch([]),
  /** ISO times. */
  first_seen: text,
  failed_at: text,
  /** The queue that the task came from. A replay sends it back there. */
  queue: text,
  stack: longText,
  /** Absent without a call of a model. */
  usage: usageSchema.optional().catch(undefined),
});

const bodySchema = z.object({
  task_id: text,
  intent: text,
  ref: longText,
  tenant: text,
  group_id: text,
  idempotency_key: text,
});

/** A dead letter as people read it. Unknown fields are null. */
export interface DeadLetterSummary
  extends
    Readonly<Omit<z.infer<typeof contextSchema>, 'stack'>>,
    Readonly<Omit<z.infer<typeof bodySchema>, 'idempotency_key'>> {
  /** The message id, or a hash of the body when the message has no id. */
  readonly id: string;
  readonly key: string | null;
  /**
   * From the failure context; `expired`, `maxlen`, `rejected` or `delivery_limit` when RabbitMQ itself dead-lettered
   * the message.
   */
  readonly reason: string;
  /** The same for all dead letters that failed in the same way: see `causeOf`. */
  readonly cause: string;
  readonly bytes: number;
}

/** The part of a delivery that its dead letter is read from. */
export type DeadLetterMessage = Pick<Delivery, 'headers' | 'body' | 'properties'>;

/** A dead letter with all of its content. */
export interface DeadLetter extends DeadLetterSummary {
  /** Parsed JSON, else text, else base64 when the body is not UTF-8 or unpacks to more than 1 MiB. */
  readonly body: Json;
  readonly body_is: 'json' | 'text' | 'base64';
  /** `body` as JSON text. Only present if parsing changed the form or value of a number, such as `1.0` or `1e400`. */
  readonly body_json?: string;
  readonly stack: string | null;
  readonly headers: JsonObject;
}

export function readDeadLetterId({ properties, body }: DeadLetterMessage): string {
  return properties.messageId ?? `body-${sha256(body).slice(0, 32)}`;
}

export function readDeadLetter(message: DeadLetterMessage): DeadLetterSummary {
  const { headers, body } = message;
  const death = readDeath(message);
  // A message that RabbitMQ dead-lettered still has the headers of its sender, who could have forged a failure context.
  // But a dead letter of this pack may also have moved on from a dead-letter queue to another.
  const hasOwnContext = death === undefined || death.queue.endsWith('.dead');
  const failure = hasOwnContext ? parseFailure(headers[HEADER.failure]) : {};
  const { queue, stack: _stack, ...context } = contextSchema.parse(failure);
  const json = readNames(headers) ?? parseBody(readShownText(message) ?? '');
  const { task_id, idempotency_key, ...reference } = bodySchema.parse(
    isObject(json) ? normalize(json) : {},
  );
  const reason = context.reason ?? death?.reason ?? 'unknown';
  const header = headers[HEADER.idempotencyKey];
  const key = text.parse(typeof header === 'number' ? String(header) : header);
  return {
    id: readDeadLetterId(message),
    queue: queue ?? death?.queue ?? null,
    key: key ?? (task_id && (idempotency_key ?? task_id)),
    task_id,
    ...reference,
    ...context,
    reason,
    cause: causeOf({ ...context, reason }),
    failed_at: context.failed_at ?? death?.at ?? null,
    bytes: body.length,
  };
}

/** The pattern of the error, and the reason unless an execution just failed. */
export function causeOf(
  failure: Pick<DeadLetterSummary, 'reason' | 'node' | 'http_status' | 'message' | 'error'>,
): string {
  const { reason, node, http_status: status, message, error } = failure;
  const cause = errorPatternOf({ message: message ?? error ?? '', node, status });
  return cause && reason === 'execution_failed' ? cause : `${cause} (${reason})`.trim();
}

/** @param summary when the dead letter was read before */
export function readWholeDeadLetter(
  delivery: DeadLetterMessage,
  summary: DeadLetterSummary = readDeadLetter(delivery),
): DeadLetter {
  const { [HEADER.failure]: failure, ...headers } = delivery.headers;
  const { stack } = contextSchema.parse(parseFailure(failure));
  const shown = Object.entries(headers).map(([name, value]) => [
    name,
    isDeep(value) ? DEEP : value,
  ]);
  const shownHeaders = Object.fromEntries(shown) as JsonObject;
  return withoutCallbackQueries({
    ...summary,
    ...readBody(delivery),
    stack,
    headers: shownHeaders,
  });
}

/** Hides the queries of callback URLs, which often have a token. The message itself keeps them for a replay. */
export function withoutCallbackQueries(deadLetter: DeadLetter): DeadLetter {
  const { headers, body } = deadLetter;
  return {
    ...deadLetter,
    headers: maskCallbackHeader(headers),
    body: maskCallbackUrls(body, headers),
  };
}

const READ_ALL = {
  tenantFrom: 'message',
  message: messageSchema.parse({ maxBytes: MAX_BODY_BYTES }),
} as const;

/** The fingerprint of the task, as its queue knows it; undefined when the message is not a task. */
export function deadLetterFingerprint(delivery: Delivery): string | undefined {
  const decoded = decode(delivery, READ_ALL);
  return decoded.kind === 'decoded' ? decoded.task.fingerprint : undefined;
}

/** Where, why and when RabbitMQ itself dead-lettered the message; undefined when it did not. */
function readDeath({ headers }: DeadLetterMessage) {
  const deaths: unknown = headers['x-death'];
  const [death] = Array.isArray(deaths) ? (deaths as Record<string, unknown>[]) : [];
  const [queue, reason] = [text.parse(death?.queue), text.parse(death?.reason)];
  if (queue === null || reason === null) return undefined;
  const { value: seconds } = (death?.time ?? {}) as { value?: unknown };
  // Senders can forge the header, and toJSON gives null for an invalid date where toISOString throws.
  const at = new Date(typeof seconds === 'number' ? seconds * 1000 : NaN).toJSON() as string | null;
  return { queue, reason, at };
}

const readShownText = (delivery: DeadLetterMessage) =>
  readText(delivery, Math.max(delivery.body.length, MAX_UNPACKED));

function readBody(delivery: DeadLetterMessage): Pick<DeadLetter, 'body' | 'body_is' | 'body_json'> {
  const content = readShownText(delivery);
  if (content === undefined) {
    return { body: delivery.body.toString('base64'), body_is: 'base64' };
  }
  const json = parseBody(content);
  if (json === undefined || isDeep(json)) return { body: content, body_is: 'text' };
  const shown = (body: Json = null) => maskCallbackUrls(body, delivery.headers);
  const exact = rewriteBody(content, shown);
  const isExact = quoteLongIds(exact) === JSON.stringify(shown(json));
  return { body: json, body_is: 'json', ...(!isExact && { body_json: exact }) };
}

/** The failure context; an empty object when the value is not one that this pack writes. */
function parseFailure(given: unknown): JsonObject {
  const isShort = typeof given === 'string' && given.length <= MAX_FAILURE_BYTES;
  const json = isShort ? parseBody(given) : undefined;
  return isObject(json) ? json : {};
}

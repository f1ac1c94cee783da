import { z } from 'zod/v4';

import { dataSchema } from './dataSchema';
import { taskRateLimitSchema } from './rateLimits';
import { messagePath } from './messagePath';
import { MAX_BODY_BYTES } from './names';
import { DAY_MS } from '../core/time';
import { integer } from '../core/validation';

/**
 * Settings of the engine, with units, ranges and defaults. The forms in n8n take their defaults from here, because n8n
 * sends only the options that a user added.
 */

/** HTTP statuses after which the same request would fail again. Not 401: it says that a key is wrong, not the request. */
export const NON_RETRYABLE_STATUSES = [400, 402, 403, 404, 405, 410, 413, 415, 422] as const;

/** What happens after a failed run. */
export const retrySchema = z.object({
  ifRunFails: z.enum(['retry', 'dead_letter']).default('retry'),
  /** Failed runs after which a task is dead-lettered, 1 to 1,000. */
  attempts: integer(1, 1000).default(5),
  /** Longest delay before the second attempt, ms, 0 to 24 h. */
  baseMs: integer(0, DAY_MS).default(10_000),
  /** Factor by which each further delay grows, 1 to 10. */
  factor: z.number().min(1).max(10).default(4),
  /** Longest delay, ms, 100 ms to 24 h. */
  capMs: integer(100, DAY_MS).default(15 * 60_000),
  /** HTTP statuses of errors that are not retried. */
  nonRetryableStatuses: z.array(integer(400, 599)).default([...NON_RETRYABLE_STATUSES]),
  /** Snoozes after which a task is dead-lettered, 0 to 100,000. */
  snoozes: integer(0, 100_000).default(100),
  /** Longest time since its first snooze that a task may be snoozed, ms, 1 s to 30 days. */
  maxSnoozeMs: integer(1000, 30 * DAY_MS).default(DAY_MS),
});

export type RetryPolicy = z.infer<typeof retrySchema>;

/** Longest delay of the delay queues, ms: 9 days. */
export const MAX_DELAY_MS = 9 * DAY_MS;

/** Time between the task timeout and RabbitMQ's consumer timeout, ms. `admission/holdTimes.ts` shows how it is used. */
export const TIMEOUT_MARGIN_MS = 5 * 60_000;

/** Queues in which the backlogs of tenants and keys wait, one in each. */
export const DEFAULT_SPILL_LANES = 8;
export const MAX_SPILL_LANES = 64;

/** AMQP short string: names of queues, exchanges and routing keys, up to 255 bytes. */
export const shortString = z
  .string()
  .refine((text) => Buffer.byteLength(text) <= 255, 'is longer than 255 bytes');
export const amqpName = shortString.min(1, 'is empty');

export const EXCHANGE_TYPES = ['direct', 'topic', 'fanout', 'headers'] as const;
export type ExchangeType = (typeof EXCHANGE_TYPES)[number];

const bindingSchema = z.object({
  routingKey: shortString.default('#'),
  /** Arguments of a headers binding, such as `{"x-match": "all", "kind": "invoice"}`. */
  headers: z.record(z.string(), z.union([z.string(), z.number(), z.boolean()])).default({}),
});

const exchangeSchema = z.object({
  name: amqpName,
  type: z.enum(EXCHANGE_TYPES).default('topic'),
  bindings: z.array(bindingSchema).default([]),
});

export const topologySchema = z.object({
  queue: amqpName,
  /** `declare` creates what is missing; `use_existing` everything but the queue, which must exist; `verify` creates nothing. */
  mode: z.enum(['declare', 'use_existing', 'verify']).default('declare'),
  exchange: exchangeSchema.optional(),
  deadExchange: amqpName.default('swarm.dead'),
  /** Empty: `<queue>.dead`. */
  deadQueue: shortString.default(''),
});

export type TopologySettings = z.infer<typeof topologySchema>;

/** How a consumer reads messages. */
export const messageSchema = z.object({
  /** `task`: the body is a task. `any`: the body becomes the data of a task. */
  format: z.enum(['task', 'any']).default('task'),
  /** Where `any` finds the task's id. A message without a `message_id` has the hash of its body instead. */
  taskIdFrom: messagePath.default('message_id'),
  /** Where `any` finds the intent; `intent` is used for messages without it. */
  intentFrom: messagePath.or(z.literal('')).default(''),
  intent: z.string().min(1).max(255).default('process'),
  /** Largest body after unpacking, in bytes, 1 KiB to 16 MiB. */
  maxBytes: integer(1024, MAX_BODY_BYTES).default(1024 * 1024),
});

export type MessageSettings = z.infer<typeof messageSchema>;

/** Debouncing: related messages, such as those of a chat, are merged into one task after a quiet interval. */
export const conversationSchema = z.object({
  /** Path of a message's chat ID. A message without a chat ID runs as a task of its own. */
  from: messagePath,
  /** Path of a message's text. A message without text adds nothing to `data.text`. */
  textFrom: messagePath.default('data.text'),
  /** Debounce interval: a run starts when no message has arrived for this long, ms. */
  quietMs: integer(0, 600_000).default(3000),
  /** Longest time that the first message waits for further ones, ms. If `quietMs` is longer, the two add up. */
  maxWaitMs: integer(0, 600_000).default(30_000),
  /** Maximum number of messages in a run. */
  maxMessages: integer(1, 200).default(50),
  /** Whether a message that arrives during a run goes into the next run, or restarts the run with all messages. */
  ifRunning: z.enum(['answer_next', 'start_again']).default('answer_next'),
});

export type ConversationSettings = z.infer<typeof conversationSchema>;
export type ConversationOptions = z.input<typeof conversationSchema>;

export const consumerSchema = z
  .object({
    topology: topologySchema,
    message: messageSchema.prefault({}),
    /** Tasks whose data does not fit are dead-lettered without a run. */
    dataSchema: dataSchema.optional(),
    /**
     * Maximum of unsettled deliveries at once, 1 to 2,000. With a rate limit only as many are taken as it can serve: the
     * one below, or those of the models of the workflow.
     */
    prefetch: integer(1, 2000).default(10),
    /** Deliveries that share one run, 1 to 1,000, and at most `prefetch`. */
    batchSize: integer(1, 1000).default(1),
    /** Longest wait for a full batch, ms. */
    batchWaitMs: integer(0, 60_000).default(100),
    /** Length of a lease on a task, ms. It is renewed every third of this time. */
    leaseMs: integer(1000, 600_000).default(30_000),
    /** Longest time from the delivery to the end of its run, ms. */
    taskTimeoutMs: integer(1000, DAY_MS).default(25 * 60_000),
    /**
     * RabbitMQ's `consumer_timeout`, ms, 6 min to 30 days. From RabbitMQ 4.3 on the consumer requests the timeout that
     * it needs.
     */
    brokerTimeoutMs: integer(6 * 60_000, 30 * DAY_MS).default(30 * 60_000),
    /** Crashes of the process that works on a task after which it is dead-lettered, 1 to 1,000. */
    maxCrashes: integer(1, 1000).default(5),
    /** How long after a task's end the same content under its key is a duplicate, ms, 1 min to 90 days. */
    deduplicationMs: integer(60_000, 90 * DAY_MS).default(DAY_MS),
    /** Different content under a known key runs after the earlier task, or is dead-lettered. */
    ifKeyReused: z.enum(['run_after', 'dead_letter']).default('run_after'),
    retry: retrySchema.prefault({}),
    /**
     * Shortest time that payloads of dead letters are kept, ms, up to 365 days; 0: their time to live is not extended.
     */
    deadLetterPayloadMs: integer(0, 365 * DAY_MS).default(30 * DAY_MS),
    /** Longest wait at a Wait node, ms, 1 s to 9 days. */
    waitLimitMs: integer(1000, MAX_DELAY_MS).default(7 * DAY_MS),
    /** Longest wait of a delivery whose task another process works on, ms. Then it is requeued. */
    holdMs: integer(0, 600_000).default(60_000),
    /** Longest time that a closing consumer waits for its runs, ms. */
    drainMs: integer(0, 600_000).default(25_000),
    rateLimit: taskRateLimitSchema.optional(),
    /**
     * Queues over which tenants are spread, 2 to 64; 0: none. They take turns, so that tenants use tokens in proportion
     * to their weights.
     */
    lanes: integer(0, 64)
      .refine((lanes) => lanes !== 1, 'is 1, which would not separate tenants')
      .default(0),
    /** Tasks of priority 5 and above run first, two for each other task. RabbitMQ does this by itself from 4.0 on. */
    priorities: z.boolean().default(false),
    /** Weight of a tenant compared to others, above 0 to 1,000; 1 for tenants that are not named. */
    weights: z.record(z.string(), z.number().gt(0).max(1000)).default({}),
    /**
     * Where the tenant is read from. Unlike the message, the routing key can be restricted by the publisher's
     * permissions.
     */
    tenantFrom: z.enum(['message', 'routing_key']).default('message'),
    /** Tasks of one tenant that may run at once, in all processes, 1 to 2,000. 0 or absent: as many as there are. */
    tenantAtOnce: integer(0, 2000).optional(),
    /** Tasks of one tenant that may begin within 60 s, in all processes, 1 to 10,000. 0 or absent: as many as there are. */
    tenantPerMinute: integer(0, 10_000).optional(),
    /** Tasks are deduplicated within this id. Empty: name of the cluster, virtual host and queue. */
    queueId: z.string().max(512).default(''),
  })
  .refine((settings) => settings.batchSize <= settings.prefetch, {
    path: ['batchSize'],
    message: 'is larger than Parallel Tasks, so a batch could never fill',
  });

export type ConsumerSettings = z.infer<typeof consumerSchema>;
export type ConsumerOptions = z.input<typeof consumerSchema>;

const readingSchema = consumerSchema.and(z.object({ conversation: conversationSchema.optional() }));

/** How a trigger reads its queue: its consumer, and which messages belong together. */
export type ReadingSettings = z.infer<typeof readingSchema>;

/** Everything that a trigger is set to. */
export const triggerSchema = readingSchema
  .and(z.object({ spillLanes: integer(0, MAX_SPILL_LANES).default(DEFAULT_SPILL_LANES) }))
  .refine(({ conversation, ifKeyReused }) => !conversation || ifKeyReused === 'run_after', {
    path: ['ifKeyReused'],
    message:
      'must be Run It Next when Conversation ID Path is set: the messages of a chat may share a key',
  })
  .refine(
    ({ conversation, batchSize }) => conversation?.ifRunning !== 'start_again' || batchSize === 1,
    {
      path: ['batchSize'],
      message:
        'must be 1 with Restart With All Messages: restarting one conversation would stop the others in its batch',
    },
  );

export type TriggerSettings = z.infer<typeof triggerSchema>;

const port = integer(1, 65_535);
const endpoint = z.object({ host: z.string().min(1), port });

/** Certificates and keys are PEM texts. Empty values are not used. */
const tlsSchema = z.object({
  ca: z.string().default(''),
  cert: z.string().default(''),
  key: z.string().default(''),
  passphrase: z.string().default(''),
  /** Name that the certificate must contain, if it differs from the host. */
  serverName: z.string().default(''),
  verify: z.boolean().default(true),
});

export type TlsSettings = z.infer<typeof tlsSchema>;

export const brokerSchema = z.object({
  /** Tried in turn until one answers. */
  hosts: z.array(endpoint).min(1, 'must list at least one host'),
  vhost: z.string().min(1).default('/'),
  username: z.string().default('guest'),
  password: z.string().default('guest'),
  /** 0 disables heartbeats. */
  heartbeatSeconds: integer(0, 3600).default(30),
  connectionName: z.string().max(255).default('n8n-nodes-agent-swarm'),
  /** Timeout of a connection attempt, ms. */
  connectTimeoutMs: integer(100, 120_000).default(10_000),
  /** URL of the management API, such as `http://rabbit-1:15672`, used with the same login. Empty: it is not used. */
  managementUrl: z.string().default(''),
  tls: tlsSchema.optional(),
});

export type BrokerSettings = z.infer<typeof brokerSchema>;

const redisLogin = {
  username: z.string().default(''),
  password: z.string().default(''),
  /** Prefix of every key. */
  prefix: z.string().max(100).default('swarm'),
  connectTimeoutMs: integer(100, 120_000).default(10_000),
  /** Used for all servers, Sentinels and nodes of a Cluster included. */
  tls: tlsSchema.optional(),
};

const database = integer(0, 1_000_000).default(0);

/** Connection to Redis or Valkey. A Cluster has only database 0. */
export const redisSchema = z.discriminatedUnion('kind', [
  z.object({
    kind: z.literal('standalone'),
    host: z.string().min(1).default('localhost'),
    port: port.default(6379),
    database,
    ...redisLogin,
  }),
  z.object({
    kind: z.literal('sentinel'),
    /** Asked in turn for the primary until one answers; Sentinels that they know are asked, too. */
    sentinels: z.array(endpoint).min(1, 'must list at least one Sentinel'),
    /** Name of the primary in the Sentinels' configuration. */
    name: z.string().min(1).default('mymaster'),
    /** Login for the Sentinels; `username` and `password` are for the Redis servers. */
    sentinelUsername: z.string().default(''),
    sentinelPassword: z.string().default(''),
    database,
    ...redisLogin,
  }),
  z.object({
    kind: z.literal('cluster'),
    /** Some of its nodes. They report the addresses of the others, which must be reachable from here. */
    nodes: z.array(endpoint).min(1, 'must list at least one node'),
    ...redisLogin,
  }),
]);

export type RedisSettings = z.infer<typeof redisSchema>;

export const payloadSchema = z.object({
  /** Time to live of a stored payload, ms: 1 s to 90 days. It must outlast the time until its task starts. */
  ttlMs: integer(1000, 90 * DAY_MS).default(7 * DAY_MS),
});

export type PayloadOptions = z.input<typeof payloadSchema>;

export const dispatchSchema = z.object({
  /** Tasks whose data does not fit are rejected. */
  dataSchema: dataSchema.optional(),
  /**
   * Data of message bodies above this size is stored as a payload, in bytes, 1 KiB to 64 KiB. Without Redis the limit
   * is 64 KiB.
   */
  offloadAboveBytes: integer(1024, 64 * 1024).default(48 * 1024),
  payload: payloadSchema.prefault({}),
  /** Tasks that may wait in a queue before further ones are rejected, 1 to 100 million; absent: no limit. */
  maxQueueLength: integer(1, 100_000_000).optional(),
  /** Tasks that may lead to each other in a row, 1 to 1 million; absent: no limit. */
  maxRounds: integer(1, 1_000_000).optional(),
  /** Unconfirmed messages at once, 1 to 10,000. More are faster, and need more memory. */
  window: integer(1, 10_000).default(1000),
});

export type DispatchSettings = z.infer<typeof dispatchSchema>;
export type DispatchOptions = z.input<typeof dispatchSchema>;

/** The settings as options of Node's `tls.connect()`. */
export function tlsOptions(tls: TlsSettings) {
  return {
    ...(tls.ca && { ca: tls.ca }),
    ...(tls.cert && { cert: tls.cert }),
    ...(tls.key && { key: tls.key }),
    ...(tls.passphrase && { passphrase: tls.passphrase }),
    ...(tls.serverName && { servername: tls.serverName }),
    rejectUnauthorized: tls.verify,
  };
}

/**
 * Longest life of a task, ms: all attempts with their timeout and the longest backoff between them, and the longest
 * snooze time.
 */
export function maxLife({ retry, taskTimeoutMs }: ConsumerSettings): number {
  const attempts = retry.ifRunFails === 'retry' ? retry.attempts : 1;
  let total = attempts * taskTimeoutMs + retry.maxSnoozeMs;
  for (let after = 1; after < attempts; after += 1) total += maxBackoff(retry, after);
  return Math.round(total);
}

/** The delay queues for delays up to so many ms are declared at the start. Longer ones follow when they are needed. */
export const declaredDelayMs = ({ retry }: Pick<ConsumerSettings, 'retry'>): number =>
  Math.max(retry.capMs, 60_000);

/** The longest random delay before the n-th retry, ms. `n`: 1 for the first. */
export function maxBackoff(
  { baseMs, factor, capMs }: Pick<RetryPolicy, 'baseMs' | 'factor' | 'capMs'>,
  n: number,
): number {
  // Without a base the product can be 0 x Infinity.
  return Math.min(capMs, baseMs && baseMs * factor ** (n - 1));
}

import type { Allowlists } from '../callbacks/allowlist';
import { checkDepth, messageFieldError } from '../../base/core/depth';
import { RejectedError, ValidationError, wasNotSent } from '../../base/core/errors';
import { CLAIM_PREFIX, MAX_REFERENCE_BYTES } from '../../base/domain/names';
import { type DispatchSettings, messageSchema } from '../../base/domain/settings';
import { checkData, type DataSchema } from '../../base/jsonSchema/dataSchema';
import { type MessageParts, taskMessage } from '../../base/messages/encode';
import type { Outgoing, Publisher } from '../../base/domain/message';
import type { JsonObject } from '../../base/core/json';
import {
  type TaskBody,
  withCleanNames,
  withOwnDataClaim,
  writeTaskBody,
} from '../../base/domain/taskBody';
import { claimsIn, fileClaimsOf } from '../../base/messages/claims';
import { nextOrder } from '../../base/messages/sendOrder';
import {
  deletePayload,
  extendPayloads,
  MAX_PAYLOAD_BYTES,
  STORE_ELSEWHERE,
  storePayload,
} from '../payloads/payloads';
import type { RedisClient, WithRedis } from '../../base/redis/client';
import { delayRoute } from '../../base/rabbitmq/delayQueues';
import type { Signer } from '../../base/redis/signingKeys';
import { type RegisteredQueue, registeredQueues } from '../queues/queues';
import { passedOn, type PassOn, grantsHeader } from '../../base/messages/grants';
import { fingerprintRequest, type ReadRequest } from './request';
import { withStoredFiles } from './sendFiles';

/** A validated and encoded request that has not been stored or sent yet. */
export interface Prepared {
  readonly request: ReadRequest;
  readonly fingerprint: string;
  readonly body: Buffer;
  /** Whether the data must be stored in Redis before the message is sent. */
  readonly offload: boolean;
}

/** Validates a request's data, fingerprints it and encodes its body. @throws ValidationError naming the field */
export function prepare(
  read: ReadRequest,
  { offloadAboveBytes, dataSchema }: DispatchSettings,
  hasRedis = true,
): Prepared {
  const valid = dataSchema ? withValidData(read, dataSchema) : read;
  const unreadable = messageFieldError('Data', valid.reference.data);
  if (unreadable) checkDepth('Data', valid.reference.data);
  const fingerprint = fingerprintRequest(valid.reference);
  const reference = withCleanNames(valid.reference);
  const request = reference === valid.reference ? valid : { ...valid, reference };
  const encoded = encodeBody(reference, offloadAboveBytes, hasRedis);
  // Data that is stored in Redis need not be part of the message: see `offloadData`.
  if (unreadable && !encoded.offload) throw unreadable;
  return { request, fingerprint, ...encoded };
}

/** Validates and cleans a request's data with its schema. The fingerprint is computed from the cleaned data. */
function withValidData(request: ReadRequest, dataSchema: DataSchema): ReadRequest {
  const { reference } = request;
  const checked = checkData(reference.data ?? {}, dataSchema);
  if (checked.kind === 'valid') {
    return { ...request, reference: { ...reference, data: checked.data } };
  }
  throw new ValidationError(
    'Data',
    `does not match its schema: ${checked.problem}`,
    'Correct the data or the Data Schema option.',
  );
}

/**
 * Encodes the message body as UTF-8 JSON, omitting undefined fields, and decides whether to store the data in Redis.
 *
 * @throws ValidationError when the data is too large for the message and there is no Redis, or too large for Redis
 */
export function encodeBody(
  reference: TaskBody,
  offloadAboveBytes: number,
  hasRedis: boolean,
): Pick<Prepared, 'body' | 'offload'> {
  const body = Buffer.from(writeTaskBody(reference));
  const { length } = body;
  const canOffload = hasRedis && reference.data != null;
  if (length <= (canOffload ? offloadAboveBytes : MAX_REFERENCE_BYTES)) {
    return { body, offload: false };
  }
  if (!canOffload) {
    throw new ValidationError(
      'Data',
      `results in a message of ${length} bytes; ${hasRedis ? 'without Data' : 'without Redis'} the limit is ${MAX_REFERENCE_BYTES}`,
      hasRedis
        ? 'Shorten the other fields, or move long values into Data, which is stored in Redis.'
        : 'Select an Agent Swarm Redis credential, so that Data is stored in Redis, or store the data elsewhere and dispatch its location as Ref.',
    );
  }
  if (length <= MAX_PAYLOAD_BYTES) return { body, offload: true };
  throw new ValidationError(
    'Data',
    `results in a message of ${length} bytes; Redis stores at most ${MAX_PAYLOAD_BYTES}`,
    `${STORE_ELSEWHERE}.`,
  );
}

export function encodeWithoutData(reference: TaskBody, claim: string): Buffer {
  return Buffer.from(writeTaskBody({ ...reference, data: undefined, data_claim: claim }));
}

/**
 * Stores a task's data in Redis, and returns the payload reference (claim) and the message body. The body normally
 * keeps the data too, because Redis may lose it. The claim replaces the data only if a trigger would reject the body
 * for its size or structure.
 */
async function offloadData(
  { request, body }: Prepared,
  settings: DispatchSettings,
  redis: RedisClient,
): Promise<{ readonly body: Buffer; readonly claim: string }> {
  const { reference } = request;
  const value = reference.data as JsonObject;
  const { claim } = await storePayload(redis, { kind: 'json', value }, settings.payload);
  const isReadable =
    !messageFieldError('Data', value) && body.length <= (await maxMessageBytes(redis, request));
  return { body: isReadable ? body : encodeWithoutData(reference, claim), claim };
}

const DEFAULT_MAX_BYTES = messageSchema.parse({}).maxBytes;
/** How long the triggers' settings are cached after being read from Redis. */
const READING_MS = 3000;
const readings = new WeakMap<
  RedisClient,
  { readonly at: number; readonly queues: Promise<RegisteredQueue[]> }
>();

/** Returns the settings of the triggers that may receive a message. For an exchange, that means all triggers. */
export async function findTriggers(
  redis: RedisClient,
  { exchange, routingKey }: Pick<ReadRequest, 'exchange' | 'routingKey'>,
  readingMs = READING_MS,
): Promise<RegisteredQueue['consumer'][]> {
  let reading = readings.get(redis);
  if (!reading || performance.now() - reading.at > readingMs) {
    reading = { at: performance.now(), queues: registeredQueues(redis) };
    readings.set(redis, reading);
  }
  return (await reading.queues)
    .filter(({ queue }) => exchange !== '' || queue === routingKey)
    .map(({ consumer }) => consumer);
}

/** Returns the lowest Max Message Size among the triggers that may receive a message. */
async function maxMessageBytes(redis: RedisClient, request: ReadRequest): Promise<number> {
  const triggers = await findTriggers(redis, request);
  const limits = triggers.map((one) => one?.message.maxBytes ?? DEFAULT_MAX_BYTES);
  return Math.min(DEFAULT_MAX_BYTES, ...limits);
}

/** Returns the combined callback allowlists of the triggers that may receive a message. */
export async function readAllowlists(
  redis: RedisClient,
  to: Pick<ReadRequest, 'exchange' | 'routingKey'>,
): Promise<Allowlists> {
  // Cache for only 200 ms, because a user may send a task right after publishing the trigger's workflow.
  const triggers = await findTriggers(redis, to, 200);
  return {
    addresses: triggers.flatMap((one) => one?.callbackUrls ?? []),
    clients: triggers.flatMap((one) => one?.callbackClients ?? []),
  };
}

/** Whether any trigger that receives messages from this destination has conversations enabled. */
export async function hasConversations(
  redis: RedisClient,
  to: Pick<ReadRequest, 'exchange' | 'routingKey'>,
): Promise<boolean> {
  return (await findTriggers(redis, to)).some((one) => one?.hasConversations);
}

/**
 * Whether sending the task may wait for Redis: to store its data, to check its payload references, or for the key that
 * signs its callbacks. The next task with the same key must then wait until this one is sent, or it would run first.
 */
export const mayBeOvertaken = (task: Prepared & Pick<MessageParts, 'callbacks'>): boolean =>
  task.offload || task.body.includes(CLAIM_PREFIX) || Boolean(task.callbacks?.length);

/** The dependencies of `sendTask`. */
export interface SendingContext {
  readonly settings: DispatchSettings;
  readonly publisher: Pick<Publisher, 'publish'>;
  readonly withRedis: WithRedis | undefined;
  readonly passOn?: PassOn | undefined;
}

type OwnDetails = Omit<MessageParts, 'body' | 'fingerprint' | 'claim' | 'rights'> &
  Partial<Pick<MessageParts, 'fingerprint'>>;

/**
 * Sends a task: stores its files and large data, signs the message and publishes it. Both are deleted again if the message
 * definitely reached no queue.
 *
 * @param signer undefined without Redis. The message is then unsigned, so it cannot reference a stored payload.
 * @returns the message ID, and the payload reference (claim) if the data was stored
 */
export async function sendTask(
  prepared: Prepared,
  details: OwnDetails,
  context: SendingContext,
  signer: Signer | undefined,
): Promise<{ readonly messageId: string; readonly claim: string | undefined }> {
  const { settings, publisher, withRedis } = context;
  const { exchange, delayMs } = prepared.request;
  const [task = prepared] = prepared.request.files
    ? ((await withRedis?.((redis) => withStoredFiles(redis, [prepared], settings))) ?? [])
    : [];
  // Any other payload comes from the task's `ref` and must be kept, because other tasks may share it.
  const own = [...fileClaimsOf(task.request.reference)];
  let message: Outgoing | undefined;
  try {
    message = await buildMessage(task, details, context);
    const claims = claimsIn(message.headers);
    const claim = task.offload ? claims.at(-1) : undefined;
    if (claim !== undefined) own.push(claim);
    if (delayMs > 0 && claims.length > 0) {
      const ttlMs = delayMs + settings.payload.ttlMs;
      await withRedis?.((redis) => extendPayloads(redis, claims, ttlMs));
    }
    await publishSigned(message, publisher, signer);
    return { messageId: message.messageId, claim };
  } catch (error) {
    if (!message || isInNoQueue(error, exchange)) {
      // Ignore errors: the payloads expire with their TTL anyway.
      for (const claim of own)
        await withRedis?.((redis) => deletePayload(redis, claim)).catch(() => undefined);
    }
    throw error;
  }
}

/**
 * Returns whether a failed publish definitely reached no queue. A nack does not prove this for an exchange, because one
 * bound queue may reject the message while another accepts it.
 */
function isInNoQueue(error: unknown, exchange: string): boolean {
  const isRefused = error instanceof RejectedError && (error.code !== 'nacked' || exchange === '');
  return isRefused || wasNotSent(error);
}

/** Builds a task's message, after storing any large data in Redis. */
export async function buildMessage(
  prepared: Prepared,
  details: OwnDetails,
  { settings, withRedis, passOn }: Omit<SendingContext, 'publisher'>,
): Promise<Outgoing> {
  const { request, fingerprint, body, offload } = prepared;
  // Number the message before the first `await`, after which later tasks can overtake it.
  const order = nextOrder();
  // The payload of the task's own files is granted by the claims header.
  const content = request.files ? { ...request.reference, agent_swarm_files: undefined } : body;
  const grants = grantsHeader(await passedOn(content, passOn));
  const stored = offload && (await withRedis?.((redis) => offloadData(prepared, settings, redis)));
  const message = taskMessage(request, {
    fingerprint,
    body,
    order,
    ...details,
    ...stored,
    rights: grants,
  });
  const { delayMs, routingKey, priority } = request;
  return delayMs > 0 ? { ...message, ...delayRoute(delayMs, routingKey, priority) } : message;
}

/**
 * Signs and publishes a message.
 *
 * RabbitMQ may reject a large message, because its `max_message_size` can be lower than the triggers' size limit. If
 * Redis has a copy of the data, the message is then sent again without the data.
 */
export async function publishSigned(
  message: Outgoing,
  publisher: SendingContext['publisher'],
  signer: Signer | undefined,
): Promise<void> {
  try {
    await publisher.publish(signer?.sign(message) ?? message);
  } catch (error) {
    const isRefused = error instanceof RejectedError && error.code === 'conflict';
    const smaller = isRefused ? withoutStoredData(message) : undefined;
    if (!smaller) throw error;
    await publisher.publish(signer?.sign(smaller) ?? smaller);
  }
}

function withoutStoredData(message: Outgoing): Outgoing | undefined {
  // It is safe to drop the data only if Redis has a copy. A message larger than `MAX_REFERENCE_BYTES` always has its
  // data copied to Redis. The last payload reference in the headers points to that copy.
  if (message.body.length <= MAX_REFERENCE_BYTES) return undefined;
  const claim = claimsIn(message.headers).at(-1);
  const reference = withOwnDataClaim(JSON.parse(message.body.toString()) as TaskBody);
  if (claim === undefined || reference.data == null) return undefined;
  return { ...message, body: encodeWithoutData(reference, claim) };
}

import { ValidationError } from '../../base/core/errors';
import { sha256 } from '../../base/core/sha256';
import { currentTime, DAY_MS, HOUR_MS } from '../../base/core/time';
import { readSettings } from '../../base/core/validation';
import { isBlank, textIn } from '../../base/core/values/text';
import type { Outgoing } from '../../base/domain/message';
import {
  type DispatchOptions,
  dispatchSchema,
  type TopologySettings,
} from '../../base/domain/settings';
import type { TaskBody } from '../../base/domain/taskBody';
import { fileClaimsOf } from '../../base/messages/claims';
import { taskMessage } from '../../base/messages/encode';
import { isRouted } from '../../base/rabbitmq/routing';
import type { RedisClient } from '../../base/redis/client';
import { reserveMemory } from '../../base/redis/memory';
import { type DispatchRequest, readRequest } from '../dispatch/request';
import { withFileClaim } from '../dispatch/sendFiles';
import { prepare, type Prepared } from '../dispatch/sendTask';
import { readChild } from '../groups/children';
import { packMessage, unpackMessage } from '../groups/publishChildren';
import { DRY_GROUP } from '../groups/fanOut';
import { releaseFiles, storeFiles } from '../payloads/filePayloads';
import { MAX_PAYLOAD_BYTES } from '../payloads/payloads';

/*
 * A sample is a copy of one of the first messages that a sender's test built. The trigger's test outputs samples, so
 * that a worker can be written with real data before its queue exists. Each queue or exchange has one Redis key per
 * owner, which the next test overwrites.
 */

/** How many of a test's requests are considered. More than `MAX_SAMPLES`, because their destinations may differ. */
export const SAMPLED_REQUESTS = 100;
/** Maximum number of samples per queue or routing key. */
const MAX_SAMPLES = 10;
/** The first sample always has its files. Further samples are kept while all their files fit into this size. */
const MAX_FILE_BYTES = 32 * 1024 * 1024;
const TTL_MS = DAY_MS;

export interface SampleScope {
  /** Only a test with the same owner can read the samples. */
  readonly owner: string;
  readonly vhost: string;
}

export interface Samples<Message = Outgoing> {
  /** The node whose test built the messages, and the name of its workflow. */
  readonly source: { readonly node: string; readonly workflow: string };
  /** Unix time in ms. */
  readonly storedAt: number;
  readonly messages: readonly Message[];
}

type StoredSamples = Samples<string>;

/** What determines a sender's messages apart from its requests. A `FanOutWork` fits this type. */
export interface SampleSender {
  /** Whether the requests are the children of a group (the default), or separate tasks. */
  readonly sends?: 'children' | 'tasks';
  readonly dispatch?: DispatchOptions | undefined;
  /** The tenant of requests that name none. */
  readonly tenant?: string | undefined;
}

/** A sample whose files have not been stored yet. */
type NewSample = Outgoing & { readonly withFiles?: Prepared | undefined };

/** Builds the messages for the first requests. Skips invalid requests, which the sender reports itself. */
export function sampleMessages(
  requests: readonly DispatchRequest[],
  { sends = 'children', dispatch = {}, tenant }: SampleSender,
): NewSample[] {
  const settings = readSettings(dispatchSchema, dispatch);
  const counts = new Map<string, number>();
  return requests.slice(0, SAMPLED_REQUESTS).flatMap((given, index) => {
    const request = isBlank(given.tenant) && tenant ? { ...given, tenant: textIn(tenant) } : given;
    try {
      const { exchange, routingKey } = readRequest(request);
      const route = JSON.stringify([exchange, routingKey]);
      const count = counts.get(route) ?? 0;
      if (count === MAX_SAMPLES) return [];
      const task =
        sends === 'children'
          ? readChild(index, request, DRY_GROUP, settings)
          : prepare(readRequest(request), settings);
      counts.set(route, count + 1);
      return [{ ...messageOf(task), ...(task.request.files && { withFiles: task }) }];
    } catch (error) {
      if (error instanceof ValidationError) return [];
      throw error;
    }
  });
}

const messageOf = ({ request, body, fingerprint }: Prepared): Outgoing =>
  taskMessage(request, { body, fingerprint, key: request.reference.task_id, rights: {} });

type Destination = Pick<Outgoing, 'exchange' | 'routingKey'>;

function keyOf(redis: RedisClient, { owner, vhost }: SampleScope, to: Destination): string {
  const queue = to.exchange === '' ? to.routingKey : '';
  return redis.keys.samples(sha256(JSON.stringify([owner, vhost, to.exchange, queue])));
}

/**
 * Replaces the samples of the messages' destinations. A destination keeps as many of its first messages as fit into the
 * size of one payload, which is always at least one. Nothing is stored while Redis is short of memory.
 *
 * @returns the messages that were stored
 */
export async function storeSamples(
  redis: RedisClient,
  scope: SampleScope,
  source: Samples['source'],
  all: readonly NewSample[],
): Promise<Outgoing[]> {
  const keys = all.map((message) => keyOf(redis, scope, message));
  const stored = [...new Set(keys)].map(async (key) => {
    const kept: Outgoing[] = [];
    for (const sample of firstFitting(all.filter((_sample, index) => keys[index] === key)))
      kept.push(await withSampleFiles(redis, sample));
    const messages = kept.map(packMessage);
    const text = JSON.stringify({
      source,
      storedAt: currentTime(),
      messages,
    } satisfies StoredSamples);
    if ((await reserveMemory(redis, Buffer.byteLength(text))).kind === 'full') return [];
    const replaced = await redis.ask((client) => client.set(key, text, 'PX', TTL_MS, 'GET'));
    const { messages: earlier = [] } = JSON.parse(replaced ?? '{}') as Partial<StoredSamples>;
    const claims = earlier.flatMap((one) =>
      fileClaimsOf(JSON.parse(unpackMessage(one).body.toString()) as TaskBody),
    );
    await releaseFiles(redis, claims, key);
    return kept;
  });
  return (await Promise.all(stored)).flat();
}

function firstFitting(samples: readonly NewSample[]): NewSample[] {
  let [bytes, fileBytes] = [0, 0];
  return samples.filter(({ body, withFiles }, index) => {
    bytes += body.length;
    fileBytes += withFiles?.request.files?.bytes ?? 0;
    return bytes <= MAX_PAYLOAD_BYTES && (index === 0 || fileBytes <= MAX_FILE_BYTES);
  });
}

async function withSampleFiles(
  redis: RedisClient,
  { withFiles: task, ...message }: NewSample,
): Promise<Outgoing> {
  if (!task?.request.files) return message;
  const { store, files } = task.request.files;
  const claim = await storeFiles(redis, store, files, { ttlMs: TTL_MS + HOUR_MS, users: 1 });
  return messageOf(withFileClaim(task, claim));
}

/** Returns the latest samples that would reach a trigger's queue, directly or through the bindings of its exchange. */
export async function readSamples(
  redis: RedisClient,
  scope: SampleScope,
  { queue, exchange }: TopologySettings,
): Promise<Samples | undefined> {
  const read = async (name: string): Promise<Samples[]> => {
    const key = keyOf(redis, scope, { exchange: name, routingKey: queue });
    const text = await redis.ask((client) => client.get(key));
    if (text === null) return [];
    const stored = JSON.parse(text) as StoredSamples;
    const messages = stored.messages
      .map(unpackMessage)
      .filter((message) => name === '' || (exchange && isRouted(exchange, message)))
      .slice(0, MAX_SAMPLES);
    return messages.length > 0 ? [{ ...stored, messages }] : [];
  };
  const found = await Promise.all([read(''), exchange ? read(exchange.name) : []]);
  return found.flat().sort((one, other) => other.storedAt - one.storedAt)[0];
}

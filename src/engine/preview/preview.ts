import { BrokerConnection } from '../../base/rabbitmq/connection';
import { brokerCause } from '../../base/rabbitmq/errors';
import { ConsumerChannel } from '../../base/rabbitmq/consumerChannel';
import { ValidationError, UnavailableError } from '../../base/core/errors';
import type { UnmatchedPath } from '../../base/domain/events';
import type { Delivery } from '../../base/domain/message';
import type { DeliveryItem } from '../../base/domain/host';
import type { Loaded, Task } from '../../base/domain/task';
import type { BrokerSettings, RedisSettings, ReadingSettings } from '../../base/domain/settings';
import { laneOf, MAX_BODY_BYTES } from '../../base/domain/names';
import { withRedis } from '../../base/redis/client';
import { signerOf } from '../../base/redis/signingKeys';
import type { Samples } from './samples';
import { TEST_TOKEN } from '../../base/redis/deliveryToken';
import { conversationOf, isStandalone } from '../../base/messages/conversation';
import { runMessage, toStoredMessage } from '../../base/messages/conversationRun';
import { decode, itemOf } from '../../base/messages/decode';
import { type TaskBody, withOwnDataClaim } from '../../base/domain/taskBody';
import { maxFairQueues } from '../consumer/session/fairQueues';
import { checkLoaded, loadClaims } from '../payloads/taskPayloads';
import { batchKeyOf } from '../consumer/delivery/runs';

/** Called when a field path in the conversation settings finds no value in the test message. */
type OnUnmatched = (unmatched: UnmatchedPath) => void;

/**
 * Waits for one message from a queue or its lane queues (`<queue>.lane.<n>`), and returns it as an n8n item. The
 * message stays in the queue, because the channel closes without an ack. No lease or rate limit is acquired, and
 * nothing is recorded or declared. If conversations are enabled, the item is that of a one-message conversation.
 *
 * @throws RejectedError `not_found` when the queue does not exist
 * @throws ValidationError when the message is unreadable or its payload is gone
 * @throws UnavailableError when the signal aborts or the connection is lost first
 */
export async function previewMessage(
  broker: BrokerSettings,
  redis: RedisSettings,
  settings: ReadingSettings,
  signal: AbortSignal,
  onUnmatched?: OnUnmatched,
): Promise<DeliveryItem> {
  const { queue } = settings.topology;
  const connection = await BrokerConnection.open(broker, 'test', 'fail_fast');
  try {
    // With conversations enabled, tasks wait in the lane queue `<queue>.lane.0`, so read at least that lane queue.
    const lanes = Math.max(maxFairQueues(settings), settings.conversation ? 1 : 0);
    const came = await firstDelivery(connection, broker, queue, lanes, signal);
    const delivery = await withRedis(redis, (open) => signerOf(open).verified(came));
    return await previewDelivery(delivery, redis, settings, badMessage, onUnmatched);
  } finally {
    await connection.close();
  }
}

const badMessage = (problem: string) =>
  new ValidationError(
    'Message',
    `cannot be run: ${problem}`,
    'A published workflow would dead-letter this message. It was requeued.',
  );

/**
 * Returns the items of one execution for a queue's samples: the first sample, or as many as a batch holds.
 *
 * @throws ValidationError when the trigger would dead-letter a sample
 */
export async function previewSamples(
  { messages }: Samples,
  redis: RedisSettings,
  settings: ReadingSettings,
  onUnmatched?: OnUnmatched,
): Promise<DeliveryItem[]> {
  // A sample always contains its data, whereas a sender replaces data above Max Message Size with a claim.
  const reading = { ...settings, message: { ...settings.message, maxBytes: MAX_BODY_BYTES } };
  const previews = messages.slice(0, settings.batchSize).map(({ messageId, ...message }) => {
    const delivery = {
      ...message,
      ...UNDELIVERED,
      properties: { ...message.properties, messageId },
    };
    return previewDelivery(delivery, redis, reading, badSample, onUnmatched);
  });
  const items = await Promise.all(previews);
  const keys = items.map((item) => batchKeyOf(item, settings));
  return items.filter((_item, at) => keys[at] === keys[0]);
}

const UNDELIVERED = { redelivered: false, tag: { epoch: 0, number: 0 } };

const badSample = (problem: string) =>
  new ValidationError(
    'Sample',
    `cannot be run: ${problem}`,
    'A published workflow would dead-letter this task. Test the node that sends it again to replace the sample, or change Test Data.',
  );

/** Decodes a delivery, loads its payloads and validates its data, as a consumer does. */
async function previewDelivery(
  delivery: Delivery,
  redis: RedisSettings,
  settings: ReadingSettings,
  invalid: (problem: string) => ValidationError,
  onUnmatched: OnUnmatched | undefined,
): Promise<DeliveryItem> {
  const decoded = decode(delivery, settings);
  if (decoded.kind === 'unreadable') throw invalid(`${decoded.message} (${decoded.reason})`);
  const { task } = decoded;
  const load = async (one: Task): Promise<Loaded> => {
    const result = await withRedis(redis, (open) => loadClaims(open, one, settings));
    if (result.kind === 'loaded') return result;
    throw invalid(result.message);
  };
  const loaded = await load(task);
  const run = runOf(task, loaded, settings, onUnmatched);
  const shown = run ? await load(run) : loaded;
  return itemOf(shown, testing(settings.topology.queue), (run ?? task).delivery);
}

/**
 * Returns the item that the trigger would output for a message with this JSON body. If conversations are enabled, the
 * item is that of a one-message conversation.
 *
 * @throws ValidationError naming the field that a consumer would reject
 */
export function previewJson(
  json: unknown,
  settings: Pick<ReadingSettings, 'topology' | 'message' | 'dataSchema' | 'conversation'>,
  onUnmatched?: OnUnmatched,
): DeliveryItem {
  const { topology, message, dataSchema } = settings;
  const delivery: Delivery = {
    body: Buffer.from(JSON.stringify(json)),
    properties: {},
    headers: {},
    exchange: '',
    routingKey: topology.queue,
    ...UNDELIVERED,
  };
  const decoded = decode(delivery, { tenantFrom: 'message', message });
  if (decoded.kind === 'unreadable') throw badJson(decoded.message);
  const { task } = decoded;
  const { reference } = task;
  const loaded = checkLoaded({ kind: 'loaded', reference, claims: [] }, dataSchema);
  if (loaded.kind === 'not_loaded') throw badJson(loaded.message);
  const run = runOf(task, loaded, settings, onUnmatched);
  const shown = run ? { ...loaded, reference: run.reference } : loaded;
  return itemOf(shown, testing(topology.queue), (run ?? task).delivery);
}

/** Builds the conversation task for this single message. Returns undefined if the message is a standalone task. */
function runOf(
  task: Task,
  loaded: Loaded,
  { conversation }: Pick<ReadingSettings, 'conversation'>,
  onUnmatched: OnUnmatched | undefined,
): Task | undefined {
  const { delivery, reference, fingerprint } = task;
  if (!conversation || isStandalone(task)) return undefined;
  const report = (setting: UnmatchedPath['setting']) =>
    onUnmatched?.({ setting, path: conversation[setting], task: reference.task_id });
  const chat = conversationOf(task, loaded.reference, conversation);
  if (chat === undefined) {
    report('from');
    return undefined;
  }
  const message = toStoredMessage(task, loaded, conversation);
  if (message.text === undefined) report('textFrom');
  const name = { key: chat, fingerprint, conversation: chat, taskId: chat };
  const { body, headers, properties } = runMessage(name, [message], []);
  return {
    ...task,
    delivery: { ...delivery, body, headers, properties },
    reference: withOwnDataClaim(JSON.parse(body.toString()) as TaskBody),
  };
}

function badJson(problem: string): ValidationError {
  return new ValidationError('Test JSON', `cannot be run: ${problem}`, 'Correct Test JSON.');
}

function testing(queue: string) {
  return { delivery: TEST_TOKEN, queue, attempt: 1, last_attempt: false, test: true } as const;
}

/** Waits for the first message from the queue or its lane queues (`<queue>.lane.<n>`). Skips missing lane queues. */
async function firstDelivery(
  connection: BrokerConnection,
  broker: BrokerSettings,
  queue: string,
  lanes: number,
  signal: AbortSignal,
): Promise<Delivery> {
  const model = connection.live;
  if (!model) throw closed('the connection was lost');
  let end: () => void = () => undefined;
  try {
    return await new Promise<Delivery>((resolve, reject) => {
      end = () => reject(closed('the test was stopped'));
      signal.addEventListener('abort', end, { once: true });
      const takeFrom = (name: string, failed: (error: Error) => void) =>
        ConsumerChannel.start(model, {
          queue: name,
          prefetch: 1,
          consumerTimeoutMs: undefined,
          onDelivery: resolve,
          onCanceled: () => failed(closed('the queue was deleted')),
          onLost: (error) => failed(error ?? closed('the connection was lost')),
        }).catch(failed);
      void takeFrom(queue, reject);
      for (let lane = 0; lane < lanes; lane += 1) {
        void takeFrom(laneOf(queue, lane), () => undefined);
      }
    });
  } catch (error) {
    throw brokerCause(error, broker);
  } finally {
    signal.removeEventListener('abort', end);
  }
}

function closed(why: string): UnavailableError {
  return new UnavailableError('closed', `No message was received: ${why}.`, 'Run the test again.');
}

import { peekTestItem } from '../../../../src';
import { messageOf } from '../../../../src/base/core/errors';
import type { JsonObject } from '../../../../src/base/core/json';
import type { DispatchRequest } from '../../../../src/engine/dispatch/request';
import type { DeliveryItem } from '../../../../src/base/domain/host';
import { laneOf } from '../../../../src/base/domain/names';
import { type ConversationOptions, triggerSchema } from '../../../../src/base/domain/settings';
import { deletePayload, storePayload } from '../../../../src/engine/payloads/payloads';
import { withRedis, withRedisOf } from '../../../../src/base/redis/client';
import { dispatchAll } from '../../../support/engine/dispatchAll';
import { declareQueue, handOffFrom, hostOf, SUCCEEDED } from '../../../support/engine/groups';
import {
  EVOLUTION_API_KEY,
  evolutionEvent,
  slackEvent,
  telegramUpdate,
  whatsAppMessage,
  whatsAppStatus,
} from '../../../support/data/messengerEvents';
import { eventually } from '../../../support/time/until';
import { type TestHost, useServers } from '../../../support/engine/world';
import { WAIT_LIMIT_MS } from '../../../support/time/waitLimit';

const world = useServers();

interface RunData extends JsonObject {
  text: string;
  messages: JsonObject[];
}

/** Dispatches a chat event, using the messaging service's message ID as the idempotency key (Custom Key). */
async function send(customKey: string, data: JsonObject, more: Partial<DispatchRequest> = {}) {
  const to = { kind: 'queue', queue: 'work' } as const;
  const request = { to, intent: 'answer', deduplicateBy: 'custom', customKey, data } as const;
  const sent = await dispatchAll(world.broker, [{ ...request, ...more }], withRedisOf(world.redis));
  expect(sent).toMatchObject([{ ok: true }]);
}

/** Returns conversation settings under which a run starts after `maxMessages` messages, never because of a timer. */
const inRunsOf = (maxMessages: number, paths: ConversationOptions = { from: 'data.chat' }) => ({
  conversation: { ...paths, maxMessages, quietMs: 600_000, maxWaitMs: 600_000 },
});

async function itemOf(host: TestHost, run = 1): Promise<DeliveryItem & { data: RunData }> {
  await host.started(run);
  return host.runs[run - 1]?.items[0] as DeliveryItem & { data: RunData };
}

const store = async (value: string): Promise<string> => {
  const stored = await withRedis(world.redis, (redis) =>
    storePayload(redis, { kind: 'json', value }, {}),
  );
  return stored.claim;
};

describe('WhatsApp Cloud API', () => {
  const ADA = '15550001111';
  const PATHS = {
    from: 'data.messages[0].from',
    textFrom: 'data.messages[0].text.body || data.messages[0].image.caption',
  };

  test("a text, a photo and a voice note are combined into one run, which keeps the sender's number for the reply", async () => {
    const { host } = await world.consume(inRunsOf(3, PATHS));
    const voice = whatsAppMessage(ADA, 'wamid.3', { audio: { id: '9', voice: true } });
    await send('wamid.1', whatsAppMessage(ADA, 'wamid.1', { text: { body: 'it is broken' } }));
    await send('wamid.2', whatsAppMessage(ADA, 'wamid.2', { image: { id: '8', caption: 'see' } }));
    await send('wamid.3', voice);
    expect(await itemOf(host)).toMatchObject({
      task_id: ADA,
      data: {
        text: 'it is broken\nsee',
        original_messages: [{ from: ADA, id: 'wamid.3' }],
        messages: [{}, {}, { data: voice }],
      },
    });
  });

  test('a status event without a chat ID runs as an ordinary task and emits path_unmatched', async () => {
    const trigger = await world.consume(inRunsOf(1, PATHS));
    const status = whatsAppStatus(ADA, 'wamid.9', 'read');
    await send('wamid.9', status, { taskId: 'status' });
    expect((await itemOf(trigger.host)).data).toEqual(status);
    expect(await trigger.event('path_unmatched')).toEqual({
      setting: 'from',
      path: PATHS.from,
      task: 'status',
    });
  });

  test("Task: Hand Off passes a chat's messages to another queue, where they keep their chat ID", async () => {
    const next = await world.consume({ queue: 'refunds', ...inRunsOf(1, PATHS) });
    const triage = hostOf(async (item) => {
      await handOffFrom(world, item, 'refunds', 'wants money', { data: item.data as JsonObject });
      return SUCCEEDED;
    });
    await world.consume(inRunsOf(2, PATHS), triage);
    const events = ['hi', 'refund'].map((body) => whatsAppMessage(ADA, body, { text: { body } }));
    for (const [index, event] of events.entries()) await send(`wamid.${index}`, event);
    expect(await itemOf(next.host)).toMatchObject({
      task_id: ADA,
      data: { text: 'hi\nrefund', messages: events.map((data) => ({ data })) },
      swarm: { hops: [{ queue: 'work', note: 'wants money' }] },
    });
    expect((await next.event('message_collected')).chat).toBe(ADA);
  });
});

test('Telegram: a captioned album, a message and its edit are combined into one run', async () => {
  const { host } = await world.consume(
    inRunsOf(4, {
      from: '{{ $json.message?.chat.id ?? $json.edited_message.chat.id }}',
      textFrom: 'data.message.text || data.message.caption || data.edited_message.text',
    }),
  );
  const album = { media_group_id: '55', photo: [{ file_id: 'AgAC', width: 90, height: 60 }] };
  const updates = [
    telegramUpdate(1, 'message', -1001, { message_id: 11, ...album, caption: 'the parcel' }),
    telegramUpdate(2, 'message', -1001, { message_id: 12, ...album }),
    telegramUpdate(3, 'message', -1001, { message_id: 13, text: 'order 24' }),
    telegramUpdate(4, 'edited_message', -1001, { message_id: 13, text: 'order 42' }),
  ];
  for (const [index, update] of updates.entries()) await send(`update ${index}`, update);
  expect(await itemOf(host)).toMatchObject({
    task_id: '-1001',
    data: { text: 'the parcel\norder 24\norder 42', messages: updates.map((data) => ({ data })) },
  });
});

test('Slack: a resent event is dropped, but a new message with the same text is kept', async () => {
  const trigger = await world.consume(inRunsOf(2, { from: 'data.thread_ts || data.channel' }));
  const say = (ts: string, text: string) => send(`C1:${ts}`, slackEvent('C1', ts, { text }));
  await say('1.1', 'yes');
  await say('1.1', 'yes');
  await say('1.2', 'yes');
  expect((await itemOf(trigger.host)).data).toMatchObject({
    text: 'yes\nyes',
    messages: [{ data: { ts: '1.1' } }, { data: { ts: '1.2' } }],
  });
  await trigger.event('settled', ({ result }) => result.kind === 'done');
  await say('1.1', 'yes');
  await say('1.3', 'thanks');
  await say('1.4', 'bye');
  expect((await itemOf(trigger.host, 2)).data.text).toBe('thanks\nbye');
});

describe('Evolution API', () => {
  const JID = '15550001111@s.whatsapp.net';
  const PATHS = {
    from: '{{ $json.body.data.key.remoteJid }}',
    textFrom: 'data.data.message.conversation || data.data.message.extendedTextMessage.text',
  };
  const base64 = Buffer.alloc(90_000, 7).toString('base64');
  const voiceNote = evolutionEvent(JID, 'A1', { audioMessage: { seconds: 40, ptt: true }, base64 });

  test("data.text contains only the text messages, not a voice note's audio or the API key", async () => {
    const trigger = await world.consume(inRunsOf(3, PATHS));
    await send('A1', voiceNote);
    await send('A2', evolutionEvent(JID, 'A2', { conversation: 'did you get that?' }));
    await send('A3', evolutionEvent(JID, 'A3', { extendedTextMessage: { text: 'a reply' } }));
    const { data } = await itemOf(trigger.host);
    expect(data.text).toBe('did you get that?\na reply');
    expect(data.messages[0]?.data).toEqual({ ...voiceNote, apikey: EVOLUTION_API_KEY });
    expect(trigger.happened.map(({ name }) => name)).not.toContain('path_unmatched');
  });

  test('a run with only a voice note has an empty data.text and causes a path_unmatched event', async () => {
    const trigger = await world.consume(inRunsOf(1, PATHS));
    await send('A1', voiceNote);
    expect((await itemOf(trigger.host)).data.text).toBe('');
    expect(await trigger.event('path_unmatched')).toMatchObject({
      setting: 'textFrom',
      path: PATHS.textFrom,
    });
  });
});

test('a hand-off loop through a conversation is rejected after 20 hops, and never duplicates the message', async () => {
  let refusal: string | undefined;
  const host = hostOf(async (item) => {
    await handOffFrom(world, item, 'work', 'not mine', { data: item.data as JsonObject }).catch(
      (error: unknown) => (refusal = messageOf(error)),
    );
    return SUCCEEDED;
  });
  await world.consume(inRunsOf(1), host);
  const data = { chat: 'a', text: 'hi' };
  await send('1', data);
  await eventually(() => expect(refusal).toContain('more than 20'));
  expect(host.runs).toHaveLength(21);
  const last = await itemOf(host, 21);
  expect(last.swarm.hops).toHaveLength(20);
  expect(last.data).toEqual({ ...data, messages: [expect.objectContaining({ data })] });
});

test('a chat message with unusual header values still runs, and keeps its priority and ordinary headers', async () => {
  const { host } = await world.consume(inRunsOf(1));
  const headers = { bytes: Buffer.from('abc'), far: { '!': 'double', value: -1e30 }, kept: 'yes' };
  const task = { task_id: 'm', intent: 'answer', data: { chat: 'a', text: 'hi' } };
  await world.plain.publish('work', task, { headers, priority: 7 });
  expect((await itemOf(host)).swarm.message).toMatchObject({
    priority: 7,
    headers: { kept: 'yes' },
  });
});

describe('stored payloads', () => {
  const CHAT = { chat: 'a', text: 'see' };
  const payloadsIn = ({ data }: { data: RunData }) => data.messages.map(({ payload }) => payload);

  test('a chat message gets its payload unless the payload has expired or belongs to another sender', async () => {
    const trigger = await world.consume(inRunsOf(3));
    const [first, expired, secret, last] = await Promise.all(['1', '2', '3', '4'].map(store));
    await send('1', CHAT, { ref: first });
    await send('2', CHAT, { ref: expired });
    await trigger.event('message_collected', ({ key }) => key === '2');
    await withRedis(world.redis, (redis) => deletePayload(redis, expired as string));
    await world.plain.publish('work', { task_id: '3', intent: 'answer', data: CHAT, ref: secret });
    expect((await trigger.event('settled')).result).toEqual({
      kind: 'dead_lettered',
      reason: 'payload_not_found',
    });
    await send('4', CHAT, { ref: last });
    const item = await itemOf(trigger.host);
    expect(payloadsIn(item)).toEqual(['1', null, '4']);
    expect(item.payload).toBe('4');
  });

  test("Hand Off passes on all of a conversation's payloads, even if together they exceed the task size limit", async () => {
    const next = await world.consume({ queue: 'next', ...inRunsOf(1) });
    const triage = hostOf(async (item) => {
      await handOffFrom(world, item, 'next', 'files', { data: item.data as JsonObject });
      return SUCCEEDED;
    });
    await world.consume(inRunsOf(3), triage);
    const files = ['a', 'b'].map((letter) => letter.repeat(600_000));
    for (const file of files) await send(file.slice(0, 1), CHAT, { ref: await store(file) });
    await send('text', CHAT);
    expect(payloadsIn(await itemOf(next.host))).toEqual([...files, undefined]);
  });

  test("a test execution in the editor shows the message's payload in data.messages", async () => {
    await declareQueue(world, 'work');
    await send('1', CHAT, { ref: await store('stored') });
    const settings = triggerSchema.parse({ topology: { queue: 'work' }, ...inRunsOf(1) });
    const { signal } = new AbortController();
    expect(await peekTestItem(world.broker, world.redis, settings, signal)).toMatchObject({
      task_id: 'a',
      payload: 'stored',
      data: { messages: [{ payload: 'stored' }] },
    });
  });
});

test('a test execution finds a task in <queue>.lane.0, where tasks wait if conversations are enabled', async () => {
  await (await world.consume(inRunsOf(1))).close();
  await world.plain.publish(laneOf('work', 0), { task_id: 'in the lane', intent: 'answer' });
  const settings = triggerSchema.parse({ topology: { queue: 'work' }, ...inRunsOf(1) });
  const item = await peekTestItem(
    world.broker,
    world.redis,
    settings,
    AbortSignal.timeout(WAIT_LIMIT_MS),
  );
  expect(item.task_id).toBe('in the lane');
});

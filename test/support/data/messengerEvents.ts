import type { JsonObject } from '../../../src/base/core/json';

/* Builds sample events in the formats that messaging services deliver to a workflow. All values are fictitious. */

const WHATSAPP = {
  messaging_product: 'whatsapp',
  metadata: { display_phone_number: '15550009999', phone_number_id: '100200300' },
  field: 'messages',
};

/** Builds an output item of n8n's WhatsApp Trigger. */
export const whatsAppMessage = (from: string, id: string, content: JsonObject): JsonObject => ({
  ...WHATSAPP,
  contacts: [{ profile: { name: 'Ada' }, wa_id: from }],
  messages: [
    { from, id, timestamp: '1790000000', type: Object.keys(content)[0] ?? '', ...content },
  ],
});

export const whatsAppStatus = (to: string, id: string, status: string): JsonObject => ({
  ...WHATSAPP,
  statuses: [{ id, status, timestamp: '1790000001', recipient_id: to }],
});

/**
 * Builds an output item of n8n's Telegram Trigger. An edit has a new `update_id`, but keeps the `message_id` of the
 * edited message.
 */
export const telegramUpdate = (
  updateId: number,
  kind: 'message' | 'edited_message',
  chat: number,
  content: JsonObject,
): JsonObject => ({
  update_id: updateId,
  [kind]: {
    from: { id: 7001, is_bot: false, first_name: 'Ada' },
    chat: { id: chat, type: 'supergroup', title: 'Support' },
    date: 1790000000,
    ...content,
  },
});

/** Builds an output item of n8n's Slack Trigger, which is the `event` field of Slack's request. */
export const slackEvent = (channel: string, ts: string, content: JsonObject): JsonObject => ({
  type: 'message',
  user: 'U0ADA',
  team: 'T0SHOP',
  channel,
  channel_type: 'channel',
  ts,
  event_ts: ts,
  ...content,
});

export const EVOLUTION_API_KEY = 'made-up-key-of-the-instance';

/** Builds the webhook body that Evolution API, a WhatsApp gateway, sends for a message. */
export const evolutionEvent = (remoteJid: string, id: string, message: JsonObject): JsonObject => ({
  event: 'messages.upsert',
  instance: 'shop',
  data: {
    key: { remoteJid, fromMe: false, id },
    pushName: 'Ada',
    message,
    messageType: Object.keys(message)[0] ?? '',
    messageTimestamp: 1790000000,
  },
  date_time: '2026-09-21T14:13:20.000Z',
  sender: '15550009999@s.whatsapp.net',
  apikey: EVOLUTION_API_KEY,
});

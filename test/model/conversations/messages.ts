import type { Outgoing } from '../../../src/base/domain/message';
import { HEADER } from '../../../src/base/domain/names';
import { fingerprint } from '../../../src/base/domain/taskBody';
import { taskMessage } from '../../../src/base/messages/encode';
import { QUEUE, type Message } from '../shared/simulatedBroker';

export interface Conversation {
  readonly client?: string;
  readonly tenant: string;
  readonly chat: string;
}

/** The simulated conversations. The first three share a chat ID and differ only in tenant or API client. */
export const CONVERSATIONS = {
  ann: { tenant: 'acme', chat: '42' },
  otherTenant: { tenant: 'globex', chat: '42' },
  otherClient: { client: 'shop', tenant: 'acme', chat: '42' },
  otherChat: { tenant: 'acme', chat: '7' },
} as const satisfies Record<string, Conversation>;

export type ConversationName = keyof typeof CONVERSATIONS;

/**
 * The kinds of chat message, which differ in how they are deduplicated:
 *
 * | kind | idempotency key | text |
 * |---|---|---|
 * | own key | the messaging service's message ID | unique |
 * | shared key | one key for all messages of this kind | unique |
 * | content key | the message's fingerprint | "yes" |
 * | chat key | the chat ID | "yes" |
 * | no ID | like `own key`, but the producer sets no AMQP properties or headers | unique |
 * | no ID, chat key | the chat ID, and the producer sets no AMQP properties or headers | unique |
 */
export const KINDS = [
  'own key',
  'shared key',
  'content key',
  'chat key',
  'no ID',
  'no ID, chat key',
] as const;

export type Kind = (typeof KINDS)[number];

const YES = 'yes';

/** A single message written by a chat user. The producer may publish it several times. */
export class ChatMessage {
  /** A name that identifies the message both in the broker and in a run's item. */
  readonly name: string;
  readonly key: string;
  /** The time of each publication, as Unix time in ms. */
  readonly sentAt: number[] = [];
  /** The callback recipient of each publication, as `<URL> <task ID>`. */
  readonly callbacks: string[] = [];
  /** When the message was first delivered (`takenAt`) and first acked (`storedAt`), as Unix time in µs. */
  takenAt = Infinity;
  storedAt = Infinity;
  /** Whether RabbitMQ delivered the same publication twice. */
  wasRedelivered = false;
  private readonly reference;

  /** @param deadline Unix time in ms */
  constructor(
    private readonly serial: number,
    readonly conversation: ConversationName,
    readonly kind: Kind,
    readonly deadline?: number,
  ) {
    const { tenant, chat }: Conversation = CONVERSATIONS[conversation];
    const text = kind === 'content key' || kind === 'chat key' ? YES : `text ${serial}`;
    const taskId = kind.endsWith('chat key')
      ? chat
      : kind === 'shared key'
        ? 'shared'
        : `m${serial}`;
    this.reference = {
      task_id: taskId,
      intent: 'chat',
      tenant,
      deadline: deadline === undefined ? undefined : new Date(deadline).toISOString(),
      data: { chat, text },
    };
    this.name = nameOf(text, new Date().toISOString());
    this.key = kind === 'content key' ? fingerprint(this.reference) : taskId;
  }

  get hasId(): boolean {
    return !this.kind.startsWith('no ID');
  }

  /** Whether the message's idempotency key is unique to it. */
  get hasOwnKey(): boolean {
    return this.kind === 'own key' || this.kind === 'no ID';
  }

  /** Whether a second publication of this message is recognised as a duplicate. */
  get isDeduplicated(): boolean {
    return this.hasOwnKey || this.kind === 'shared key';
  }

  /** Whether the message may be processed twice, because its redelivery looks like the user repeating the same text. */
  get mayBeDoubled(): boolean {
    return this.kind === 'no ID, chat key' && this.wasRedelivered;
  }

  /** Builds the AMQP message for the next publication, and records its send time and callback recipient. */
  outgoing(): Outgoing {
    const { reference, key } = this;
    const { client }: Conversation = CONVERSATIONS[this.conversation];
    const body = Buffer.from(JSON.stringify(reference));
    const route = { exchange: '', routingKey: QUEUE };
    const messageId = `sent-${this.serial}-${this.sentAt.push(Date.now())}`;
    const headers = client === undefined ? {} : { [HEADER.client]: [client] };
    if (!this.hasId) return { ...route, body, headers, properties: {}, messageId: '' };
    const callback = `https://sender.invalid/${messageId} ${reference.task_id}`;
    this.callbacks.push(callback);
    return taskMessage(
      { ...route, reference, delayMs: 0, headers },
      {
        body,
        key,
        fingerprint: fingerprint(reference),
        rights: {},
        messageId,
        callbacks: [callback],
      },
    );
  }
}

/** The `data` of a single chat message, or of a run (a task that combines several chat messages). */
export interface ChatData {
  readonly text: string;
  readonly messages?: readonly { readonly data: ChatData; readonly sent_at: string }[];
}

const nameOf = (text: string, sentAt: unknown) =>
  text === YES ? `${YES} at ${String(sentAt)}` : text;

/**
 * Returns the names of the chat messages that a task combines, in order, or `undefined` if the data is a single
 * message.
 */
export function namesInRun({ messages }: ChatData): string[] | undefined {
  return messages?.map(({ data, sent_at }) => nameOf(data.text, sent_at));
}

/** Caches parsed bodies, because every message in the broker is inspected after each step. */
const parsed = new WeakMap<Buffer, ChatData>();

export function dataOf({ body }: Message): ChatData {
  const data = parsed.get(body) ?? (JSON.parse(body.toString()) as { data: ChatData }).data;
  parsed.set(body, data);
  return data;
}

/**
 * Returns the names of the chat messages in an AMQP message. A combined task can have several names. A single chat
 * message or its backup copy has one name.
 */
export function namesIn(message: Message): string[] {
  const data = dataOf(message);
  return namesInRun(data) ?? [nameOf(data.text, message.headers[HEADER.firstSeen])];
}

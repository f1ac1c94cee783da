import type { Outgoing } from '../../../../../src/domain/message';
import { HEADER } from '../../../../../src/domain/names';
import { fingerprint } from '../../../../../src/domain/reference';
import { taskMessage } from '../../../../../src/messages/encode';
import { QUEUE, type Message } from '../simulatedBroker';

export interface Conversation {
  readonly client?: string;
  readonly tenant: string;
  readonly chat: string;
}

/** The first three differ only in their tenant or API client. */
export const CONVERSATIONS = {
  ann: { tenant: 'acme', chat: '42' },
  otherTenant: { tenant: 'globex', chat: '42' },
  otherClient: { client: 'shop', tenant: 'acme', chat: '42' },
  otherChat: { tenant: 'acme', chat: '7' },
} as const satisfies Record<string, Conversation>;

export type ConversationName = keyof typeof CONVERSATIONS;

/**
 * | kind | key | text |
 * |---|---|---|
 * | own key | the ID that the messenger gave the message | unique |
 * | shared key | the same for all messages of this kind | unique |
 * | content key | its fingerprint | "yes" |
 * | chat key | the chat ID | "yes" |
 * | no ID | as `own key`, from a producer that sets no AMQP properties or headers | unique |
 * | no ID, chat key | the chat ID, from such a producer | unique |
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

/** What a person wrote once. Its sender may publish it several times. */
export class ChatMessage {
  /** Identifies it in the broker and in the item of a run. */
  readonly name: string;
  readonly key: string;
  /** When it was published, ms since 1970. */
  readonly sentAt: number[] = [];
  /** `<URL> <task ID>` of each publication. */
  readonly callbacks: string[] = [];
  /** When a trigger first took it from the queue, and when that delivery or another was acked, µs since 1970. */
  takenAt = Infinity;
  storedAt = Infinity;
  /** RabbitMQ delivered one publication twice. */
  wasRedelivered = false;
  private readonly reference;

  /** @param deadline ms since 1970 */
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

  /** No other message has its key. */
  get hasOwnKey(): boolean {
    return this.kind === 'own key' || this.kind === 'no ID';
  }

  /** Publishing it again does not make another message. */
  get isDeduplicated(): boolean {
    return this.hasOwnKey || this.kind === 'shared key';
  }

  /** Nothing distinguishes its redelivery from a person who writes the same text again. */
  get mayBeDoubled(): boolean {
    return this.kind === 'no ID, chat key' && this.wasRedelivered;
  }

  /** Its next publication. */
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

/** The `data` of a chat message, or of a run. */
export interface ChatData {
  readonly text: string;
  readonly messages?: readonly { readonly data: ChatData; readonly sent_at: string }[];
}

const nameOf = (text: string, sentAt: unknown) =>
  text === YES ? `${YES} at ${String(sentAt)}` : text;

/** The names of the messages of a run, in its order; undefined for a single message. */
export function namesInRun({ messages }: ChatData): string[] | undefined {
  return messages?.map(({ data, sent_at }) => nameOf(data.text, sent_at));
}

/** RabbitMQ is searched after every step. */
const parsed = new WeakMap<Buffer, ChatData>();

export function dataOf({ body }: Message): ChatData {
  const data = parsed.get(body) ?? (JSON.parse(body.toString()) as { data: ChatData }).data;
  parsed.set(body, data);
  return data;
}

/** The names of the chat messages that a message in RabbitMQ carries: as itself, as a copy or as a run. */
export function namesIn(message: Message): string[] {
  const data = dataOf(message);
  return namesInRun(data) ?? [nameOf(data.text, message.headers[HEADER.firstSeen])];
}

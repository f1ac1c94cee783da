import { createSecretKey } from 'node:crypto';

import type { Outgoing } from '../../../../../src/domain/message';
import { fingerprint } from '../../../../../src/domain/reference';
import { taskMessage } from '../../../../../src/messages/encode';
import { signedMessage } from '../../../../../src/messages/signature';
import { QUEUE, type Message } from '../simulatedBroker';
import { RECEIVER_URL } from './receiver';

export const SIGNING_KEY = { id: 'model', secret: Buffer.alloc(32, 1).toString('base64') };

const URGENT_PRIORITY = 9;

export interface TaskPlan {
  /** A task without a tenant has no limits. */
  readonly tenant: string | undefined;
  /** A key that other tasks use for other content, also those of other tenants. By default it has its own. */
  readonly sharedKey?: string | undefined;
  readonly isUrgent?: boolean;
}

/** A task of a tenant. Its sender may publish it several times, each time with another callback URL. */
export class TenantTask {
  readonly key: string;
  /** `<URL> <task ID>` of each publication. */
  readonly recipients: string[] = [];
  readonly reference;
  /** The task that it was handed off as. */
  successor: TenantTask | undefined;
  isCanceled = false;
  /** It went through the delay queues to make room, and lost its turn. */
  wasDeferred = false;

  /** @param name identifies it in the broker and in the item of an execution */
  constructor(
    readonly name: string,
    readonly plan: TaskPlan,
    key = plan.sharedKey ?? name,
  ) {
    this.key = key;
    this.reference = { task_id: key, intent: 'model', tenant: plan.tenant, data: { name } };
  }

  get hasOwnKey(): boolean {
    return this.plan.sharedKey === undefined;
  }

  /** The task whose end its senders are told. */
  get last(): TenantTask {
    return this.successor?.last ?? this;
  }

  /** Its next publication. */
  outgoing(): Outgoing {
    const { reference, key } = this;
    const messageId = `${this.name}-${this.recipients.length}`;
    const recipient = `${RECEIVER_URL}${messageId} ${key}`;
    this.recipients.push(recipient);
    const priority = this.plan.isUrgent ? URGENT_PRIORITY : undefined;
    const message = taskMessage(
      { exchange: '', routingKey: QUEUE, reference, delayMs: 0, headers: {}, priority },
      {
        body: Buffer.from(JSON.stringify(reference)),
        key,
        fingerprint: fingerprint(reference),
        rights: {},
        messageId,
        callbacks: [recipient],
      },
    );
    return signed(message);
  }
}

export function signed(message: Outgoing): Outgoing {
  const { id, secret } = SIGNING_KEY;
  return signedMessage(message, { id, secret: createSecretKey(secret, 'base64') });
}

export function nameIn({ body }: Pick<Message, 'body'>): string {
  return (JSON.parse(body.toString()) as TenantTask['reference']).data.name;
}

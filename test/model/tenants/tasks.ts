import { createSecretKey } from 'node:crypto';

import type { Outgoing } from '../../../src/base/domain/message';
import { fingerprint } from '../../../src/base/domain/taskBody';
import { taskMessage } from '../../../src/base/messages/encode';
import { signedMessage } from '../../../src/base/messages/signature';
import { QUEUE, type Message } from '../shared/simulatedBroker';
import { RECEIVER_URL } from './receiver';

export const SIGNING_KEY = { id: 'model', secret: Buffer.alloc(32, 1).toString('base64') };

const URGENT_PRIORITY = 9;

export interface TaskPlan {
  /** A task without a tenant has no limits. */
  readonly tenant: string | undefined;
  /** An idempotency key shared with other tasks, possibly of other tenants. By default each task has a unique key. */
  readonly sharedKey?: string | undefined;
  readonly isUrgent?: boolean;
}

/** A simulated task. It may be published several times, each time with a different callback URL. */
export class TenantTask {
  readonly key: string;
  /** One callback recipient for each time this task was published, as `<URL> <task ID>`. */
  readonly recipients: string[] = [];
  readonly reference;
  /** The task that Hand Off created to continue this task. */
  successor: TenantTask | undefined;
  isCanceled = false;
  wasReplayed = false;
  /** Whether the task lost its place in line, because the consumer moved it to a delay queue to make room. */
  wasDeferred = false;

  /** @param name identifies the task both in the broker and in an execution's item */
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

  /**
   * The last task in the chain of hand-offs. If A hands off to B, and B to C, then `A.last` is C. The callbacks of A
   * report the final state of C.
   */
  get last(): TenantTask {
    return this.successor?.last ?? this;
  }

  /** Builds a signed message for this task. Each call uses a new message ID and callback URL. */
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

import type { Happened } from '../../../support/world';
import type { Message, Plan } from './plan';

interface Transit {
  readonly message: Message;
  readonly key: string;
  /** A trigger stopped or began to consume while the message was on its way. */
  metHandover: boolean;
}

/**
 * Follows messages on their way to the mailbox, to tell which of them a later message may overtake. A run can only order
 * the messages that have arrived. One trigger takes all of them, in order, with two exceptions:
 *
 * - While the queue passes from one trigger to another, the first may hold a message that RabbitMQ redelivers later.
 * - RabbitMQ 4 delivers an urgent message first.
 */
export class Intake {
  private readonly consuming = new Set<string>();
  private inTransit: Transit[] = [];
  /** By task ID: the messages of its chat that had not arrived when it was sent. */
  private readonly ahead = new Map<string, readonly Transit[]>();

  constructor(private readonly plan: Plan) {}

  sending(message: Message, key: string): void {
    const { id, tenant, chat } = message;
    const isOwn = ({ message: other }: Transit) => other.tenant === tenant && other.chat === chat;
    this.ahead.set(id, this.inTransit.filter(isOwn));
    this.inTransit.push({ message, key, metHandover: this.consuming.size < this.plan.triggers });
  }

  /** @param trigger by default all triggers */
  interrupted(trigger?: string): void {
    if (trigger === undefined) this.consuming.clear();
    else this.consuming.delete(trigger);
    for (const transit of this.inTransit) transit.metHandover = true;
  }

  event(trigger: string, { name, event }: Happened): void {
    if (name === 'ready') {
      this.interrupted(trigger);
      this.consuming.add(trigger);
    } else if (name === 'message_collected') {
      const arrived = this.inTransit.find(({ key }) => key === event.key);
      this.inTransit = this.inTransit.filter((transit) => transit !== arrived);
    }
  }

  mayOvertake(later: Message, earlier: Message): boolean {
    const transit = this.ahead.get(later.id)?.find(({ message }) => message === earlier);
    if (!transit) return false;
    const isMoreUrgent = (later.priority ?? 0) > (earlier.priority ?? 0);
    return isMoreUrgent || (this.plan.triggers > 1 && transit.metHandover);
  }
}

import { type Mailboxes, PUBLISH_MS, type SealedRun } from './mailbox';
import type { Job, JobContext } from '../../base/core/jobs';
import type { EmitEvent } from '../../base/domain/events';
import type { Outgoing } from '../../base/domain/message';
import { HEADER } from '../../base/domain/names';
import type { ConversationSettings } from '../../base/domain/settings';
import { conversationOfRun } from '../../base/messages/conversation';
import { runMessage } from '../../base/messages/conversationRun';
import type { RedisClient } from '../../base/redis/client';
import { takeDueScript } from '../../base/redis/dueSet';

export interface SchedulerOptions {
  readonly redis: RedisClient;
  readonly queue: string;
  readonly queueId: string;
  readonly conversation: ConversationSettings;
  readonly mailboxes: Mailboxes;
  readonly emit: EmitEvent;
  /** @throws ClosedError when the signal aborts before RabbitMQ has confirmed the message */
  publish(message: Outgoing, signal: AbortSignal): Promise<void>;
}

/**
 * Maximum interval between polls for due conversations. Polling is needed because a trigger is not notified when
 * another trigger schedules a conversation.
 */
const POLL_MS = 1000;
/** Maximum number of conversations advanced concurrently. */
const BATCH = 100;

/**
 * Publishes the next task of each conversation in a queue. A conversation is checked when it is due, and when its
 * current task ends. Every trigger of the queue runs a scheduler.
 *
 * Unlike `DueSet`, this class leaves it to the Lua scripts to set due times. A new message can bring the due time
 * forward at any moment, and a separate write from this class could undo that change.
 */
export class ConversationScheduler implements Job {
  readonly everyMs = POLL_MS;

  constructor(private readonly options: SchedulerOptions) {}

  subscribe({ detach, request, report }: JobContext): () => void {
    const { redis, queueId } = this.options;
    const prefix = redis.keys.task(queueId, '');
    return redis.listen(redis.keys.changedTasks(queueId), (hash) => {
      const conversation = conversationOfRun(hash.slice(prefix.length));
      if (conversation === undefined) return;
      detach(this.advance(conversation, report).then((ms) => ms < POLL_MS && request()));
    });
  }

  /** Advances all due conversations, and returns the time in ms until the next conversation is due. */
  async run({ signal, report }: JobContext): Promise<number> {
    const { redis, queueId } = this.options;
    const set = redis.keys.dueConversations(queueId);
    const args = { max: BATCH, leaseMs: PUBLISH_MS, skipped: [] };
    let nextMs = Infinity;
    while (!signal.aborted) {
      const [next, due] = await takeDueScript.run(redis, { set }, args);
      const waits = await Promise.all(
        due.map((conversation) => this.advance(conversation, report)),
      );
      nextMs = Math.min(nextMs, next === '' ? Infinity : Number(next), ...waits);
      if (due.length < BATCH) break;
    }
    return nextMs + 1;
  }

  /** Advances a conversation and returns the ms until it is due again. Never rejects: a later poll retries on error. */
  private async advance(conversation: string, report: JobContext['report']): Promise<number> {
    const { mailboxes } = this.options;
    try {
      let next = await mailboxes.advance(conversation);
      while (next.kind === 'publish') {
        await this.publish(next.run);
        next = await mailboxes.advance(conversation, next.run.key);
      }
      return next.ms;
    } catch (error) {
      report(error);
      return Infinity;
    }
  }

  private async publish(run: SealedRun): Promise<void> {
    const { queue, conversation, emit, publish } = this.options;
    const { messages, callbacks, client } = run;
    const last = messages.at(-1);
    // Redis has evicted all of this task's messages. They will be restored from their backup copies in RabbitMQ.
    if (!last) return;
    if (messages.every(({ text }) => text === undefined)) {
      const task = last.reference.task_id;
      emit('path_unmatched', { setting: 'textFrom', path: conversation.textFrom, task });
    }
    const message = runMessage(run, messages, callbacks);
    const headers = { ...message.headers, ...(client !== '' && { [HEADER.client]: [client] }) };
    // Use a timeout instead of the closing signal, so that a task already created in Redis is published even during
    // shutdown.
    await publish(
      { ...message, headers, exchange: '', routingKey: queue },
      AbortSignal.timeout(PUBLISH_MS),
    );
  }
}

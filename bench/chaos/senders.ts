import { messageOf } from '../../src/base/core/errors';
import { brokerSchema, redisSchema } from '../../src/base/domain/settings';
import { RedisClient } from '../../src/base/redis/client';
import { dispatchAll } from '../../test/support/engine/dispatchAll';
import { REDIS_PREFIX } from '../../test/support/n8n/swarmWorld';
import { until } from '../../test/support/time/until';
import { callbackPath } from './callbacks';
import type { SentTask } from './evidence';
import { BACKLOG, planTask } from './plan';
import { filledQueues } from './remaining';
import type { TenantQueues } from './tenants';
import type { ChaosWorld } from './world';

const SMALL_TENANTS = 3;
/**
 * How long to retry a failed dispatch, in ms. After Redis loses its data, tasks with a callback URL are rejected until
 * the trigger has stored its URL allowlist in Redis again.
 */
const DISPATCH_LIMIT_MS = 240_000;

/**
 * Dispatches tenant tasks and chat messages, each with a callback URL. It connects to the servers directly, bypassing
 * the fault-injection proxies.
 */
export class Senders {
  readonly tasks: SentTask[] = [];
  readonly queues: TenantQueues = { filled: 0, unacked: 0 };
  private readonly counts = { tenants: 0, chats: 0 };

  constructor(
    private readonly world: ChaosWorld,
    private readonly size: { readonly backlogs: number; readonly chats: number },
  ) {}

  /**
   * Tops up each large tenant's backlog of tasks. A per-minute limit slows the tasks down, so some are still waiting
   * when the next injected fault ends.
   */
  async refillBacklogs(): Promise<void> {
    const { effects } = this.world.recorder;
    const fresh = Array.from({ length: this.size.backlogs }, (_, index) => {
      const tenant = `large-${index}`;
      const open = this.tasks.filter(
        (task) => task.tenant === tenant && task.kind !== 'fails_for_good' && !effects.has(task.id),
      );
      return Array.from({ length: BACKLOG - open.length }, () => this.plan('tenants', tenant));
    });
    await this.send(fresh.flat());
  }

  /** Sends one task per small tenant and two messages per chat. Each chat ID is used by two tenants. */
  async sendRound(): Promise<void> {
    const tasks = Array.from({ length: SMALL_TENANTS }, (_, index) =>
      this.plan('tenants', `small-${index}`),
    );
    const messages = Array.from({ length: 2 * this.size.chats }, (_, index) => {
      const conversation = index % this.size.chats;
      const message = this.plan('chats', `owner-${conversation % 2}`);
      // Put a message that is scripted to fail permanently in a chat of its own. Messages of one chat are processed
      // together, so the others would be dead-lettered too.
      const chat = message.kind === 'fails_for_good' ? message.id : `chat-${conversation >> 1}`;
      return { ...message, chat };
    });
    await this.send([...tasks, ...messages]);
  }

  async measureQueues(): Promise<void> {
    const all = await filledQueues(this.world.broker);
    const own = all.filter(({ name }) => name.startsWith('tenants'));
    const unacked = own.reduce((sum, queue) => sum + queue.unacked, 0);
    this.queues.filled = Math.max(this.queues.filled, own.length);
    this.queues.unacked = Math.max(this.queues.unacked, unacked);
  }

  private plan(workflow: keyof Senders['counts'], tenant: string): SentTask {
    const task = planTask(workflow, this.counts[workflow]++);
    return {
      ...task,
      tenant,
      // The Dispatch operation cannot produce a malformed message, so send a normal task instead.
      kind: task.kind === 'unreadable' ? 'succeeds' : task.kind,
      // Make requests slow enough that runs would overlap if no limit prevented it.
      answersAfterMs: task.answersAfterMs + 500,
      sentAt: Date.now(),
    };
  }

  private async send(tasks: readonly SentTask[]): Promise<void> {
    this.tasks.push(...tasks);
    this.world.recorder.expect(tasks);
    await this.dispatch(tasks, 'first');
    await this.dispatch(
      tasks.filter(({ isSentTwice }) => isSentTwice),
      'second',
    );
  }

  /** Dispatches the tasks, retrying the whole list until every task is confirmed, as a real sender would. */
  private async dispatch(tasks: readonly SentTask[], sender: 'first' | 'second'): Promise<void> {
    const { broker, redisServer, receiver } = this.world;
    const host = '127.0.0.1';
    const toBroker = brokerSchema.parse({ hosts: [{ host, port: broker.port }] });
    const toRedis = redisSchema.parse({
      kind: 'standalone',
      host,
      port: redisServer.port,
      prefix: REDIS_PREFIX,
    });
    const requests = tasks.map(({ id, workflow, tenant, chat }) => ({
      to: { kind: 'queue', queue: workflow } as const,
      intent: 'answer',
      taskId: id,
      deduplicateBy: 'task_id' as const,
      tenant,
      data: chat === undefined ? undefined : { chat_id: chat, text: id },
      callbackUrl: `${receiver.url}${callbackPath(id, sender)}`,
    }));
    // Open a fresh Redis client for each dispatch. If an injected fault has emptied Redis, an older client would write
    // its cached signing keys back, and the test would never exercise their loss.
    const redis = await RedisClient.open(toRedis, 'fail_fast');
    let problem = '';
    const isSent = async () => {
      const results = await dispatchAll(toBroker, requests, (operation) => operation(redis));
      const failed = results.find((result) => !result.ok);
      problem = failed ? messageOf(failed.error) : '';
      return !failed;
    };
    try {
      await until('dispatch', isSent, DISPATCH_LIMIT_MS);
    } catch (cause) {
      throw new Error(`Dispatch keeps failing: ${problem}`, { cause });
    } finally {
      redis.close();
    }
  }
}

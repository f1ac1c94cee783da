import { randomUUID } from 'node:crypto';

import { afterEnd } from '../outcomes/afterEnd';
import { parseAcquireResult } from './leases';
import { parseMembership } from '../../../base/domain/groups';
import type { JobContext } from '../../../base/core/jobs';
import { isObject } from '../../../base/core/json';
import type { Task, WithoutRun } from '../../../base/domain/task';
import type { GroupProgress } from '../../groups/progress';
import type { Delivery } from '../../../base/domain/message';
import { withoutDeepHeaders } from '../../../base/messages/encode';
import type { RedisClient } from '../../../base/redis/client';
import { luaScript } from '../../../base/redis/script';
import { lua } from '../../../base/redis/scriptTypes';

interface PendingOutcomesOptions {
  readonly redis: RedisClient;
  readonly queueId: string;
  readonly leaseMs: number;
  readonly groupProgress: GroupProgress;
  /** Applies the outcome of a task that paused at a Wait node. Nothing is acked: its message is in the delay queues. */
  settle(task: Task, found: WithoutRun): Promise<void>;
}

/** Maximum number of tasks settled per call. */
const MAX = 100;

/**
 * Completes, retries or dead-letters tasks that report an outcome after a Wait node. Such tasks stay in a Redis set
 * until they are processed, so a lost notification or a crash loses no outcome.
 */
export class PendingOutcomes {
  private readonly owner = randomUUID();

  constructor(private readonly options: PendingOutcomesOptions) {}

  /** Settles one batch of tasks, and requests another run if more may be left. */
  async settleBatch({ request, report }: JobContext): Promise<void> {
    const { redis, queueId } = this.options;
    const set = redis.keys.pendingOutcomes(queueId);
    const found = await redis.ask((client) => client.srandmember(set, MAX));
    const removed = await Promise.all(found.map((key) => this.settle(key).catch(report)));
    // Without progress, wait for the next poll. Otherwise the job would spin on the tasks that others are settling.
    if (found.length === MAX && removed.includes(true)) request();
  }

  /** @returns whether the task has left the set */
  private async settle(key: string): Promise<boolean> {
    const { redis, queueId, leaseMs, groupProgress } = this.options;
    const keys = {
      task: redis.keys.task(queueId, key),
      pendingOutcomes: redis.keys.pendingOutcomes(queueId),
    };
    for (let isCounted = false; ;) {
      const args = { leaseMs, owner: this.owner, taskKey: key, isCounted };
      const reply = await takePendingOutcomeScript.run(redis, keys, args);
      if (reply[0] === 'nothing') return true;
      if (reply[0] === 'lease_held') return false;
      if (reply[0] === 'count') {
        const ended = { queueId, key, child: parseMembership(reply[1]), rememberedMs: reply[2] };
        await afterEnd(redis, ended, groupProgress);
        isCounted = true;
        continue;
      }
      const [kind, envelope, ...rest] = reply;
      const task = parseWaitingTask(envelope, performance.now());
      const found = parseAcquireResult(key, [kind, ...rest]) as WithoutRun;
      await this.options.settle(task, found);
    }
  }
}

type Reply =
  | [kind: 'nothing']
  | [kind: 'lease_held']
  | [kind: 'count', membership: string, ttlMs: number]
  | [
      kind: 'outcome_pending' | 'retry_unpublished' | 'dead_letter_unpublished',
      envelope: string,
      ...details: string[],
    ];

export const takePendingOutcomeScript = luaScript(__dirname, 'takePendingOutcome', {
  keys: { task: lua.key, pendingOutcomes: lua.key },
  args: { leaseMs: lua.number, owner: lua.text, taskKey: lua.text, isCounted: lua.flag },
  reply: lua.reply<Reply>(),
});

/**
 * Serialises a task and its message for Redis. While a task is at a Wait node, its message is out of reach in the delay
 * queues, so a retry or dead letter after the wait is built from this copy. Retry Now uses the same format.
 */
export function serializeWaitingTask(task: Task): string {
  const { delivery, reference, arrivedAt: _here, ...rest } = task;
  const { task_id, intent, tenant, agent_swarm_files } = reference;
  return JSON.stringify({
    ...rest,
    reference: { task_id, intent, tenant, agent_swarm_files },
    delivery: {
      ...delivery,
      headers: withoutDeepHeaders(delivery.headers),
      body: delivery.body.toString('base64'),
    },
  });
}

/** A dummy delivery tag that belongs to no channel, so acking it has no effect. */
const NO_TAG = { epoch: -1, number: 0 } as const;

/** A `JSON.parse` reviver that restores Buffers, because AMQP headers can have binary values. */
function reviveBuffer(_name: string, value: unknown): unknown {
  if (!isObject(value) || value.type !== 'Buffer' || !Array.isArray(value.data)) return value;
  // A sender's table can have the same two fields, with data on which `Buffer.from` would throw.
  return value.data.every(Number.isInteger) ? Buffer.from(value.data as number[]) : value;
}

export function parseWaitingTask(text: string, arrivedAt: number): Task {
  const { delivery, ...rest } = JSON.parse(text, reviveBuffer) as Omit<Task, 'delivery'> & {
    delivery: Omit<Delivery, 'body'> & { body: string };
  };
  const body = Buffer.from(delivery.body, 'base64');
  return {
    ...rest,
    arrivedAt,
    delivery: { ...delivery, body, tag: NO_TAG },
  };
}

import { RejectedError } from '../../base/core/errors';
import { shorten } from '../../base/core/text';
import type { WorkflowName } from '../../base/domain/task';
import { missingQueueOf } from '../../base/rabbitmq/errors';
import type { RedisClient, WithRedis } from '../../base/redis/client';
import { luaScript } from '../../base/redis/script';
import { lua } from '../../base/redis/scriptTypes';

/*
 * Records why triggers failed to start, so that senders, the dashboard and the CLI can show the reason. A trigger that
 * never reached RabbitMQ has no queue ID, so these records are separate from the queue registry. A record expires
 * unless its process renews it.
 */

export interface StartFailure {
  readonly workflow: WorkflowName;
  /** The name of the trigger node. */
  readonly node: string;
  /** The trigger's queue. Absent for the monitor trigger, or if the queue name is invalid. */
  readonly queue?: string | undefined;
  /** The RabbitMQ virtual host. Absent if the credential is invalid. */
  readonly vhost?: string | undefined;
  readonly reason: string;
  /** Tells the user whether the trigger will retry automatically, or the workflow must be published again. */
  readonly hint: string;
  /** When the trigger began failing, as an ISO 8601 timestamp. */
  readonly since: string;
}

const TTL_MS = 60_000;
const MAX_REASON = 1000;

const script = luaScript(__dirname, 'startFailures', {
  keys: { failures: lua.key },
  args: {
    trigger: lua.optional(lua.text),
    record: lua.optional(lua.text),
    ttlMs: lua.optional(lua.number),
  },
  reply: lua.reply<string[]>(),
});

/** Stores why a trigger failed to start, or deletes its record if `failure` is undefined. */
export async function recordStartFailure(
  redis: RedisClient,
  trigger: string,
  failure: StartFailure | undefined,
  ttlMs = TTL_MS,
): Promise<void> {
  const key = redis.keys.startFailures();
  if (!failure) {
    await redis.ask((client) => client.hdel(key, trigger));
    return;
  }
  const record = JSON.stringify({ ...failure, reason: shorten(failure.reason, MAX_REASON) });
  await script.run(redis, { failures: key }, { trigger, record, ttlMs });
}

/**
 * Returns the recorded failures of triggers that cannot start, oldest first.
 *
 * @param vhost limits the result to this virtual host. A failure is also included if its virtual host has no registered
 *   queue, because that name may be a typo in the trigger's credential.
 */
export async function readStartFailures(
  redis: RedisClient,
  vhost?: string,
): Promise<StartFailure[]> {
  const records = await script.run(redis, { failures: redis.keys.startFailures() }, {});
  if (records.length === 0) return [];
  const queues =
    vhost === undefined ? {} : await redis.ask((client) => client.hgetall(redis.keys.queues()));
  const inUse = new Set(
    Object.values(queues).map((text) => (JSON.parse(text) as { vhost?: string }).vhost),
  );
  return records
    .map((record) => JSON.parse(record) as StartFailure)
    .filter((failure) => failure.vhost === vhost || !inUse.has(failure.vhost))
    .sort((one, other) => one.since.localeCompare(other.since));
}

/** Returns the latest start failure of a queue's trigger, if any. */
export async function startFailureOf(
  redis: RedisClient,
  queue: string,
  vhost?: string,
): Promise<StartFailure | undefined> {
  return (await readStartFailures(redis, vhost)).findLast((failure) => failure.queue === queue);
}

/** Returns a sentence that says which trigger failed to start, without the reason. */
export function describeStartFailure({ workflow, node, queue }: StartFailure): string {
  const trigger = queue === undefined ? `"${node}"` : `for queue "${queue}"`;
  return `The trigger ${trigger} in workflow "${workflow.name}" failed to start.`;
}

/**
 * Returns a function that replaces a missing-queue error with the reason why the queue's trigger failed to start. Any
 * other error is returned unchanged, and so is every error while Redis is unavailable. Redis is read only once, however
 * many tasks fail.
 */
export function missingQueueExplainer(
  withRedis: WithRedis | undefined,
  vhost: string | undefined,
): <E>(error: E) => Promise<E | RejectedError> {
  let failures: Promise<StartFailure[]> | undefined;
  return async (error) => {
    if (!withRedis || !(error instanceof RejectedError)) return error;
    const missing = missingQueueOf(error);
    if (missing === undefined) return error;
    failures ??= withRedis((redis) => readStartFailures(redis, vhost)).catch(() => []);
    const failure = (await failures).findLast(({ queue }) => queue === missing);
    if (!failure) return error;
    return new RejectedError(
      error.code,
      `Queue "${missing}" does not exist, because its trigger in workflow "${failure.workflow.name}" failed to start: ${failure.reason}`,
      failure.hint,
      { cause: error },
    );
  };
}

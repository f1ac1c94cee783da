import { RejectedError } from '../core/errors';
import { shorten } from '../core/text';
import type { WorkflowName } from '../domain/task';
import { MissingQueueError } from '../rabbitmq/errors';
import type { RedisClient, WithRedis } from '../redis/client';
import { luaScript } from '../redis/script';

/*
 * Why triggers have not started, for senders, the dashboard and the CLI. A trigger that never reached RabbitMQ has no
 * queue ID, so these records are separate from the registered queues. A record expires unless its process renews it.
 */

export interface StartFailure {
  readonly workflow: WorkflowName;
  /** The name of the trigger node. */
  readonly node: string;
  /** Absent for a monitor, or when the name is invalid. */
  readonly queue?: string | undefined;
  /** Absent when the credential is invalid. */
  readonly vhost?: string | undefined;
  readonly reason: string;
  /** Whether the trigger starts automatically, or must be published again. */
  readonly hint: string;
  /** ISO time. */
  readonly since: string;
}

const TTL_MS = 60_000;
const MAX_REASON = 1000;

const script = luaScript(__dirname, 'startFailures');

/** @param failure undefined removes the record */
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
  await redis.run(script, [key], [trigger, record, ttlMs]);
}

/**
 * The oldest first.
 *
 * @param vhost leaves out the failures of other virtual hosts that are in use. An unused one may be a typo for this one.
 */
export async function readStartFailures(
  redis: RedisClient,
  vhost?: string,
): Promise<StartFailure[]> {
  const records = (await redis.run(script, [redis.keys.startFailures()], [])) as string[];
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

/** The latest failure of a queue's trigger. */
export async function startFailureOf(
  redis: RedisClient,
  queue: string,
  vhost?: string,
): Promise<StartFailure | undefined> {
  return (await readStartFailures(redis, vhost)).findLast((failure) => failure.queue === queue);
}

/** One sentence, without the reason. */
export function describeStartFailure({ workflow, node, queue }: StartFailure): string {
  const trigger = queue === undefined ? `"${node}"` : `for queue "${queue}"`;
  return `The trigger ${trigger} in workflow "${workflow.name}" failed to start.`;
}

/**
 * Returns a function that replaces the error for a missing queue with the reason why the queue's trigger failed to start.
 * Other errors pass unchanged, as do all while Redis is unavailable. Redis is read once, however many tasks fail.
 */
export function missingQueueExplainer(
  withRedis: WithRedis | undefined,
  vhost: string | undefined,
): <E>(error: E) => Promise<E | RejectedError> {
  let failures: Promise<StartFailure[]> | undefined;
  return async (error) => {
    if (!withRedis || !(error instanceof RejectedError)) return error;
    const missing = [error, error.cause].find((one) => one instanceof MissingQueueError);
    if (!missing) return error;
    failures ??= withRedis((redis) => readStartFailures(redis, vhost)).catch(() => []);
    const failure = (await failures).findLast(({ queue }) => queue === missing.queue);
    if (!failure) return error;
    return new RejectedError(
      error.code,
      `Queue "${missing.queue}" does not exist, because its trigger in workflow "${failure.workflow.name}" failed to start: ${failure.reason}`,
      failure.hint,
      { cause: error },
    );
  };
}

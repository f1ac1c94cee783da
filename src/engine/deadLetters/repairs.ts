import { chunksOf } from '../../base/core/chunks';
import type { TaskName } from '../../base/domain/task';
import { type RedisClient, withRedisIfFast } from '../../base/redis/client';
import { luaScript } from '../../base/redis/script';
import { lua } from '../../base/redis/scriptTypes';
import type { DeadLetterQueue, DeadLetterSummary } from './deadLetter';
import { knownQueues } from './sources';

/* A dead letter stays in its queue when its failure has been repaired or handled, but is no longer a problem. */

/** Number of dead letters per round trip. */
const PAGE = 500;
const READ_LIMIT_MS = 3000;

export type Repair = Pick<DeadLetterSummary, 'resolved' | 'handled'>;

export async function readRepair(
  redis: RedisClient,
  { queueId, key }: TaskName,
  id: string,
): Promise<Repair> {
  const marks = redis.keys.deadMarks(queueId, key);
  const [state, handled] = await redis.ask((client) => client.hmget(marks, id, `handled:${id}`));
  return { ...(state === 'resolved' && { resolved: true }), ...(handled && { handled: true }) };
}

/** Adds their marks to dead letters. They stay unmarked while Redis is unavailable, because they must stay readable. */
export async function withRepairs<Found extends DeadLetterSummary>(
  queue: DeadLetterQueue,
  deadLetters: readonly Found[],
): Promise<readonly Found[]> {
  const { withRedis } = queue;
  if (!withRedis || deadLetters.length === 0) return deadLetters;
  const ids = new Map((await knownQueues(queue)).map((one) => [one.queue, one.queueId]));
  const mark = async (redis: RedisClient, one: Found): Promise<Found> => {
    const [queueId, key] = [ids.get(one.queue ?? ''), one.key];
    if (queueId === undefined || key === null) return one;
    return { ...one, ...(await readRepair(redis, { queueId, key }, one.id)) };
  };
  const marked: Found[] = [];
  for (const page of ids.size > 0 ? chunksOf(deadLetters, PAGE) : []) {
    const read = (redis: RedisClient) => Promise.all(page.map((one) => mark(redis, one)));
    const found = await withRedisIfFast(withRedis, read, READ_LIMIT_MS);
    if (!found) break;
    marked.push(...found);
  }
  return [...marked, ...deadLetters.slice(marked.length)];
}

/** Marks the dead letters of a group's children as handled, because a connected Failed output receives them. */
export async function markHandled(
  redis: RedisClient,
  group: string,
  indexes: readonly number[],
): Promise<void> {
  const { children } = redis.keys.groupKeys(group);
  const mark = (json: string) => {
    const [queueId, key, deadId] = JSON.parse(json) as [string, string, string];
    return markHandledScript.run(redis, { task: redis.keys.task(queueId, key) }, { deadId });
  };
  for (const page of chunksOf(indexes, PAGE)) {
    const fields = page.map((index) => `dead:${index}`);
    const stored = await redis.ask((client) => client.hmget(children, ...fields));
    await Promise.all(stored.filter((json) => json !== null).map(mark));
  }
}

const markHandledScript = luaScript(__dirname, 'markHandled', {
  keys: { task: lua.key },
  args: { deadId: lua.text },
});

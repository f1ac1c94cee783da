import { RejectedError } from '../../base/core/errors';
import { type Advice, adviceOf } from '../../base/domain/advice';
import { deadQueueOf } from '../../base/domain/names';
import type { BrokerSettings } from '../../base/domain/settings';
import { DAY_MS } from '../../base/core/time';
import { browseWhole } from '../../engine/deadLetters/browse';
import type { DeadLetter, DeadLetterQueue } from '../../engine/deadLetters/deadLetter';
import { claimId, claimsIn, isClaim } from '../../base/messages/claims';
import { MAX_SHARE } from '../../engine/payloads/payloads';
import { readServerInfoOfEach, type ServerInfo } from '../../base/redis/check';
import { type RedisClient, withClient } from '../../base/redis/client';
import { sampleKeys } from '../../base/redis/sampleKeys';
import { queuesOf, type RegisteredQueue, listDeadLettersCommand } from '../../engine/queues/queues';
import { type Finding, Findings } from './findings';
import { readFileTotals } from '../../engine/payloads/fileSweep';
import { byteSize, counted, figure } from '../../base/core/format';

/**
 * Checks Redis or Valkey for settings that break a guarantee, and for executions whose end is unknown.
 *
 * @param queues undefined if the installation uses only Redis
 */
export async function redisFindings(
  redis: RedisClient,
  queues: readonly RegisteredQueue[] | undefined,
): Promise<Finding[]> {
  const advice = adviceOf(queues !== undefined);
  const found = new Findings('Redis: INFO');
  for (const info of await readServerInfoOfEach(redis)) {
    if (info.size > 0) {
      checkEviction(info, advice, found);
      checkMemory(info, advice, found);
      await checkPersistence(redis, info, advice, found);
    } else {
      found.add('unknown', 'redis_settings', 'The user has no permission for INFO.', {
        hint: 'Grant it for this check: ACL SETUSER <user> +info.',
      });
    }
  }
  if (queues) await checkTasks(redis, queues, found);
  for (const { queueId, queue } of queues ?? []) {
    const count = await redis.ask((client) =>
      client.hget(redis.keys.counts(queueId), 'end_unknown'),
    );
    if (count === null) continue;
    const text = `n8n did not report the end of ${count} executions for queue "${queue}" after a Wait node. Their tasks are dead-lettered after Max Wait at a Wait Node.`;
    found.add('warning', 'unknown_ends', text, {
      hint: 'Add Agent Swarm, Task: Complete at the end of the workflow, or let n8n save failed executions.',
      source: 'Redis',
    });
  }
  // Deduplicate, because the nodes of a Redis Cluster usually produce identical findings.
  return [...new Map(found.all.map((one) => [`${one.check} ${one.message}`, one])).values()];
}

function checkEviction(info: ServerInfo, advice: Advice, found: Findings): void {
  const policy = info.get('maxmemory_policy');
  if (policy === undefined) {
    found.add('unknown', 'redis_eviction', 'The server does not report its maxmemory-policy.', {
      hint: 'Check that it is noeviction.',
    });
  } else if (policy === 'noeviction') {
    found.add('ok', 'redis_eviction', 'maxmemory-policy is noeviction.');
  } else {
    const hasLimit = info.get('maxmemory') !== '0';
    const text = `maxmemory-policy is ${policy}. When memory reaches maxmemory${hasLimit ? '' : ' (not set yet)'}, ${advice.eviction}`;
    found.add(hasLimit ? 'problem' : 'warning', 'redis_eviction', text, {
      hint: 'Set maxmemory-policy noeviction.',
    });
  }
}

function checkMemory(info: ServerInfo, advice: Advice, found: Findings): void {
  const [used, max] = [Number(info.get('used_memory')), Number(info.get('maxmemory'))];
  if (!(max > 0)) return;
  const text = `${Math.round((used / max) * 100)}% of maxmemory is used.`;
  if (used <= max * MAX_SHARE) found.add('ok', 'redis_memory', text);
  else {
    found.add('warning', 'redis_memory', `${text} ${advice.memoryFull}`, {
      hint: advice.freeMemory,
    });
  }
}

async function checkPersistence(
  redis: RedisClient,
  info: ServerInfo,
  advice: Advice,
  found: Findings,
): Promise<void> {
  const check = 'redis_persistence';
  if (info.get('rdb_last_bgsave_status') === 'err') {
    found.add('problem', check, 'The last snapshot (RDB) failed.', {
      hint: 'Check the Redis log. Usually the disk is full, or there is not enough memory to fork.',
    });
  }
  if (info.get('aof_enabled') === '1') {
    found.add('ok', check, 'The append-only file is enabled.');
    return;
  }
  const save = await readSavePoints(redis);
  const more = {
    hint: 'Set appendonly yes. With appendfsync everysec a crash loses at most one second.',
    source: 'Redis: CONFIG GET save',
  };
  if (save === undefined) {
    const text =
      'The append-only file is disabled. The user has no permission for CONFIG GET save.';
    found.add('unknown', check, text, more);
  } else if (save === '') {
    const text = `Redis persistence is disabled. ${advice.dataLoss}`;
    found.add('problem', check, text, more);
  } else {
    const text = `Redis only writes snapshots ("${save}"). A crash loses everything since the last one.`;
    found.add('warning', check, text, more);
  }
}

async function readSavePoints(redis: RedisClient): Promise<string | undefined> {
  try {
    const reply = await redis.ask((client) => client.call('CONFIG', 'GET', 'save'));
    return Array.isArray(reply) ? String(reply[1] ?? '') : undefined;
  } catch (error) {
    if (error instanceof RejectedError) return undefined;
    throw error;
  }
}

async function checkTasks(
  redis: RedisClient,
  queues: readonly RegisteredQueue[],
  found: Findings,
): Promise<void> {
  if (queues.length === 0) {
    const text = `No trigger has used the key prefix "${redis.keys.prefix}" in this database.`;
    found.add('problem', 'redis_prefix', text, {
      hint: 'Use the Key Prefix and the database of the credential that the triggers use.',
      source: 'Redis: keys',
    });
    return;
  }
  const { count, bytes } = await sampleKeys(redis, redis.keys.anyTask());
  if (count === 0) return;
  const text = `A task uses ${Math.round(bytes / count)} bytes (average of ${count}).`;
  found.add('ok', 'redis_task_bytes', text, { source: 'Redis: MEMORY USAGE' });
}

/** Reports how much of n8n's file store the files of tasks and results take up, if any. */
export async function fileFindings(redis: RedisClient): Promise<Finding[]> {
  const found = new Findings("Redis: the list of folders in n8n's file store");
  const { payloads, bytes, unchecked } = await readFileTotals(redis);
  if (payloads === 0) return found.all;
  const text = `Files use ${byteSize(bytes)} of n8n's file store, in ${counted(payloads, 'payload')}.`;
  if (unchecked === 0) found.add('ok', 'stored_files', text);
  else {
    found.add(
      'warning',
      'stored_files',
      `${text} No process has checked for over an hour whether ${figure(unchecked)} can be deleted.`,
      {
        hint: 'Publish a workflow with Agent Swarm Trigger in the n8n installation that has stored them, and check that it can delete from its file store.',
      },
    );
  }
  return found.all;
}

/** Maximum number of dead letters to inspect per queue. */
const MAX_DEAD_LETTERS = 1000;

/** Checks that the stored payloads of dead letters still exist, because a replay fails without its payload. */
export async function claimFindings(
  broker: BrokerSettings,
  redis: RedisClient,
  queues: readonly RegisteredQueue[],
): Promise<Finding[]> {
  const found = new Findings('RabbitMQ: dead letters; Redis: PTTL');
  for (const registered of queues) {
    const { queue } = registered;
    const { dead } = queuesOf(registered);
    if (dead !== deadQueueOf(queue)) {
      // Skip a custom dead-letter queue: it may have a delivery limit, and every read counts as a delivery.
      found.add('unknown', 'claim_ttl', `Dead letters in "${dead}" were not read.`, {
        hint: listDeadLettersCommand(queue, dead),
      });
      continue;
    }
    const source: DeadLetterQueue = {
      broker,
      queue: dead,
      withRedis: withClient(redis),
    };
    const deadLetters = await readDeadLetters(source);
    const claims = deadLetters.flatMap(({ headers }) => claimsIn(headers));
    if (claims.length === 0) continue;
    const ttls = await redis.ask((client) =>
      Promise.all(
        claims.filter(isClaim).map((claim) => client.pttl(redis.keys.claim(claimId(claim)))),
      ),
    );
    // PTTL returns -2 for a missing key. Malformed payload references also count as missing.
    const gone = claims.length - ttls.filter((ms) => ms !== -2).length;
    const soon = ttls.filter((ms) => ms >= 0 && ms < DAY_MS).length;
    const hint =
      'Replay or discard dead letters before their payloads expire. Raise Dead Letter Payload Retention of the trigger, or Time to Live where the payload is stored.';
    if (gone > 0) {
      const text = `${gone} dead-letter payloads of "${queue}" no longer exist. A replay fails with payload_not_found.`;
      found.add('problem', 'claim_ttl', text, { hint });
    } else if (soon > 0) {
      const text = `${soon} dead-letter payloads of "${queue}" expire within a day.`;
      found.add('warning', 'claim_ttl', text, { hint });
    } else found.add('ok', 'claim_ttl', `All dead-letter payloads of "${queue}" exist.`);
  }
  return found.all;
}

/** Reads up to `MAX_DEAD_LETTERS` dead letters. Returns an empty list if the queue does not exist. */
async function readDeadLetters(source: DeadLetterQueue): Promise<readonly DeadLetter[]> {
  try {
    const options = { limit: MAX_DEAD_LETTERS, untilLimit: true };
    return (await browseWhole(source, options)).deadLetters;
  } catch (error) {
    if (error instanceof RejectedError && error.code === 'not_found') return [];
    throw error;
  }
}

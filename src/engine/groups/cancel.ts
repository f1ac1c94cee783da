import { GROUP_TTL_MS, joinKey } from '../../base/domain/groups';
import type { TaskName } from '../../base/domain/task';
import type { RedisClient } from '../../base/redis/client';
import { scheduleCheckScript } from '../../base/redis/dueSet';
import { nonceOf } from '../../base/redis/groupRecord';
import { luaScript } from '../../base/redis/script';
import { lua } from '../../base/redis/scriptTypes';
import { GROUP_KEYS } from '../../base/redis/scriptKeys';
import { installationId } from './continuation';
import { expireResults } from './results';

/** A group that has been halted, so that none of its queued children will start. */
export interface HaltedGroup {
  /** Whether the group was still open when `haltGroup` was called. */
  readonly wasOpen: boolean;
  /** The group's join task. Undefined if a waiting execution collects the results instead. */
  readonly join: (TaskName & { readonly hasEnded: boolean }) | undefined;
  /** Yields the child tasks that have already started, a page at a time. */
  startedTasks(): AsyncGenerator<TaskName[]>;
  /** Tells the triggers that the group has closed, so that they publish its join or resume the waiting execution. */
  announce(): Promise<void>;
}

/** Number of children read per Redis command. */
const PAGE = 500;

/**
 * Closes a group and prevents its queued children from starting. This is the first step of canceling a group; running
 * children are not affected. Idempotent.
 *
 * @param isAbandoned the task or execution that started the group was stopped too, so the results must not be used
 * @returns undefined if the group does not exist
 */
export async function haltGroup(
  redis: RedisClient,
  group: string,
  isAbandoned: boolean,
): Promise<HaltedGroup | undefined> {
  const { keys } = redis;
  const groupKeys = keys.groupKeys(group);
  const reply = await cancelGroupScript.run(redis, groupKeys, { isAbandoned });
  if (reply.length === 0) return undefined;
  const [wasOpen, total, writer, queueId, join, isDrained] = reply;
  if (isDrained) await expireResults(redis, group);
  const key = joinKey({ group, nonce: nonceOf(writer) });
  const hasJoin = !queueId.startsWith(installationId(''));
  return {
    wasOpen: wasOpen === '1',
    join: hasJoin ? { queueId, key, hasEnded: join === 'ended' } : undefined,
    async *startedTasks() {
      for (let from = 0; from < Number(total); from += PAGE) {
        const length = Math.min(PAGE, Number(total) - from);
        const fields = Array.from({ length }, (_, at) => `tasks:${from + at}`);
        const page = await redis.ask((client) => client.hmget(groupKeys.children, ...fields));
        yield page.flatMap(parseStartedTasks);
      }
    },
    async announce() {
      if (join !== 'due') return;
      const due = {
        member: group,
        delayMs: 0,
        ttlMs: GROUP_TTL_MS,
        channel: keys.joinsDue(queueId),
      };
      await scheduleCheckScript.run(redis, { set: keys.joins(queueId) }, due);
    },
  };
}

/**
 * Parses a `tasks:<index>` hash field, which `admitChild.lua` writes. It has one line per started task: the child task
 * itself, and any follow-up task that continues its work.
 */
export const parseStartedTasks = (field: string | null | undefined): TaskName[] =>
  field?.split('\n').map(parseTask) ?? [];

function parseTask(text: string): TaskName {
  const [queueId, key] = JSON.parse(text) as [string, string];
  return { queueId, key };
}

type Reply =
  | []
  | [
      wasOpen: '0' | '1',
      total: string,
      writer: string,
      queueId: string,
      join: 'due' | 'sent' | 'ended',
      isDrained: 0 | 1,
    ];

const cancelGroupScript = luaScript(__dirname, 'cancelGroup', {
  keys: GROUP_KEYS,
  args: { isAbandoned: lua.flag },
  reply: lua.reply<Reply>(),
});

import { GROUP_TTL_MS, joinKey } from '../domain/groups';
import type { TaskName } from '../domain/task';
import type { RedisClient } from '../redis/client';
import { scheduleCheckScript } from '../redis/dueSet';
import { luaScript } from '../redis/script';
import { NONCE_DIGITS } from './children';
import { installationId } from './continuation';

/** A group of which no further child starts. */
export interface HaltedGroup {
  /** Whether this call closed it. */
  readonly wasOpen: boolean;
  /** Undefined when an execution continues instead of a join. */
  readonly join: (TaskName & { readonly hasEnded: boolean }) | undefined;
  /** The tasks that have started as its children, a page at a time. */
  startedTasks(): AsyncGenerator<TaskName[]>;
  /** Makes its join due, or resumes the execution that waits for it. */
  announce(): Promise<void>;
}

/** Children that are read at once. */
const PAGE = 500;

/**
 * The first step of canceling a group, which alone keeps its queued children from starting. Safe to repeat.
 *
 * @param isAbandoned whoever started the group was stopped too, so nobody may continue with its results
 * @returns undefined when the group does not exist
 */
export async function haltGroup(
  redis: RedisClient,
  group: string,
  isAbandoned: boolean,
): Promise<HaltedGroup | undefined> {
  const { keys } = redis;
  const [, children = ''] = keys.group(group);
  const reply = await redis.run(cancelGroupScript, keys.group(group), [isAbandoned ? 1 : 0]);
  const [wasOpen, total, writer = '', queueId = '', join] = reply as string[];
  if (wasOpen === undefined) return undefined;
  const key = joinKey({ group, nonce: writer.slice(0, NONCE_DIGITS) });
  const hasJoin = !queueId.startsWith(installationId(''));
  return {
    wasOpen: wasOpen === '1',
    join: hasJoin ? { queueId, key, hasEnded: join === 'ended' } : undefined,
    async *startedTasks() {
      for (let from = 0; from < Number(total); from += PAGE) {
        const length = Math.min(PAGE, Number(total) - from);
        const fields = Array.from({ length }, (_, at) => `tasks:${from + at}`);
        const page = await redis.ask((client) => client.hmget(children, ...fields));
        yield page.flatMap(parseStartedTasks);
      }
    },
    async announce() {
      if (join !== 'due') return;
      const due = [group, 0, 0, GROUP_TTL_MS, keys.joinsDue(queueId)];
      await redis.run(scheduleCheckScript, [keys.joins(queueId)], due);
    },
  };
}

/** Reads a field `tasks:<index>`: see `admitChild.lua`. */
export const parseStartedTasks = (field: string | null | undefined): TaskName[] =>
  field?.split('\n').map(parseTask) ?? [];

function parseTask(text: string): TaskName {
  const [queueId, key] = JSON.parse(text) as [string, string];
  return { queueId, key };
}

const cancelGroupScript = luaScript(__dirname, 'cancelGroup');

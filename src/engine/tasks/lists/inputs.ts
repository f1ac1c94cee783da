import { chunksOf } from '../../../base/core/chunks';
import { currentTime } from '../../../base/core/time';
import { excerptOf, type InputExcerpt } from './inputExcerpt';
import type { Loaded, Task, TaskName } from '../../../base/domain/task';
import { titleOf } from '../../../base/domain/taskTitle';
import type { RedisClient } from '../../../base/redis/client';
import { reserveMemory } from '../../../base/redis/memory';
import { luaScript } from '../../../base/redis/script';
import { lua } from '../../../base/redis/scriptTypes';
import { INPUT_KEYS } from '../../../base/redis/scriptKeys';
import { hasFingerprint, readTask } from '../../../base/redis/taskRecord';

/* Stores excerpts of task input, for display only. `shared/inputs.lua` limits their number and lifetime. */

/** The arguments of `storeInputs.lua` for one task. */
export interface InputEntry {
  readonly key: string;
  readonly fingerprint: string;
  readonly title: string | undefined;
  readonly json: string;
}

const INPUTS_PER_CALL = 100;

/**
 * Builds the input excerpt to store for a task: its `data`, or `{ data, payload }` if its `ref` points to a stored
 * payload. Returns undefined if the task has neither.
 */
export function inputEntryOf(
  task: Task,
  { reference: { data }, payload }: Pick<Loaded, 'reference' | 'payload'>,
): InputEntry | undefined {
  const input = payload === undefined ? data : { ...(data && { data }), payload };
  if (input == null) return undefined;
  const { key, fingerprint } = task;
  // Inline data needs no title here, because its title was already stored when the lease was acquired.
  const title = input === task.reference.data ? undefined : (titleOf(data) ?? titleOf(payload));
  return { key, fingerprint, title, json: JSON.stringify({ fingerprint, ...excerptOf(input) }) };
}

/** Stores input excerpts, unless Redis is nearly full. */
export async function storeInputs(
  redis: RedisClient,
  queueId: string,
  entries: readonly InputEntry[],
): Promise<void> {
  const { keys } = redis;
  for (const part of chunksOf(entries, INPUTS_PER_CALL)) {
    const bytes = part.reduce((sum, { json }) => sum + json.length, 0);
    if ((await reserveMemory(redis, bytes)).kind === 'full') return;
    const tasks = part.map(({ key }) => keys.task(queueId, key));
    await storeInputsScript.run(redis, { ...keys.inputs(queueId), tasks }, { entries: part });
  }
}

/**
 * Reads a task's stored input excerpt. The caller must check that the user may see input.
 *
 * @returns undefined if the task has no data, its trigger stores no input, or the excerpt has expired
 */
export async function readTaskInput(
  redis: RedisClient,
  task: TaskName,
): Promise<InputExcerpt | undefined> {
  const { inputs, inputOrder } = redis.keys.inputs(task.queueId);
  const [json, expiry, record] = await Promise.all([
    redis.ask((client) => client.hget(inputs, task.key)),
    redis.ask((client) => client.zscore(inputOrder, task.key)),
    readTask(redis, task, 'fingerprint'),
  ]);
  if (json === null || Number(expiry) <= currentTime()) return undefined;
  const { fingerprint, ...excerpt } = JSON.parse(json) as InputExcerpt & { fingerprint: string };
  return hasFingerprint(record, fingerprint) ? excerpt : undefined;
}

const storeInputsScript = luaScript(__dirname, 'storeInputs', {
  keys: { ...INPUT_KEYS, tasks: lua.list(lua.key) },
  args: {
    entries: lua.list({
      key: lua.text,
      fingerprint: lua.text,
      title: lua.optional(lua.text),
      json: lua.text,
    }),
  },
  each: true,
});

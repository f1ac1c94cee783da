import type { Job } from '../../base/core/jobs';
import { withTimeout } from '../../base/core/timers';
import type { RunHost, WorkerMistake } from '../../base/domain/host';
import type { WorkflowName } from '../../base/domain/task';
import type { RedisClient, WithRedis } from '../../base/redis/client';
import { luaScript } from '../../base/redis/script';
import { lua } from '../../base/redis/scriptTypes';
import { registeredQueues } from './queues';

const REPORT_EVERY_MS = 20_000;
/** A workflow counts as stopped if it has sent no heartbeat for this long. */
const HEARTBEAT_TIMEOUT_MS = 65_000;
const CHECK_LIMIT_MS = 2000;

/** The hint shown to users when several workflows consume the same queue. */
export const SHARED_HINT =
  'Each task goes to only one of them, whatever its intent is. Give each workflow its own queue, or unpublish all but one.';

/** Returns the warning that the workflows in `others` also consume this queue. */
export function describeSharing(queue: string, others: readonly WorkflowName[]): string {
  const names = others.map(({ name }) => `"${name}"`).join(', ');
  return `queue "${queue}" is also consumed by ${others.length === 1 ? 'workflow' : 'workflows'} ${names}. ${SHARED_HINT}`;
}

/**
 * Detects other workflows that consume the same queue, through heartbeats in Redis. This typically happens when a user
 * duplicates a workflow and forgets to change the copy's queue. The heartbeat also carries the workflow's mistakes.
 *
 * @param shared called when the set of other workflows on the queue changes and is not empty
 * @returns undefined for an unsaved workflow, which has no ID and cannot be published
 */
export function workflowHeartbeatJob(
  redis: RedisClient,
  queueId: string,
  { id, name }: WorkflowName,
  shared: (others: readonly WorkflowName[]) => void,
  findMistakes?: RunHost['findMistakes'],
): Job | undefined {
  if (id === undefined) return undefined;
  const keys = { workflows: redis.keys.workflows(queueId), mistakes: redis.keys.mistakes(queueId) };
  const args = { id, timeoutMs: HEARTBEAT_TIMEOUT_MS };
  let known = '';
  let found: readonly WorkerMistake[] = [];
  return {
    everyMs: REPORT_EVERY_MS,
    startsAtOnce: true,
    isQuiet: true,
    async run() {
      // The heartbeat must not depend on the host's database, so the last findings stand if the check fails.
      const late = () => new Error('The check of the workflow did not end in time');
      if (findMistakes)
        found = await withTimeout(CHECK_LIMIT_MS, findMistakes(), late).catch(() => found);
      const mistakes = found.length > 0 ? JSON.stringify(found) : undefined;
      const others = await reportWorkflowScript.run(redis, keys, {
        ...args,
        name: name || id,
        mistakes,
      });
      const ids = others.map(([otherId]) => otherId).join();
      if (ids !== '' && ids !== known) shared(others.map((one) => ({ id: one[0], name: one[1] })));
      known = ids;
    },
    // A report without a name unregisters the workflow.
    finish: () => reportWorkflowScript.run(redis, keys, args),
  };
}

/** Returns the workflows that currently consume a queue. */
export async function readWorkflows(redis: RedisClient, queueId: string): Promise<WorkflowName[]> {
  const all = await redis.ask((client) => client.hgetall(redis.keys.workflows(queueId)));
  return Object.entries(all).map(([id, text]) => ({ id, name: text.replace(/^\d+ /, '') }));
}

/** A workflow that consumes a queue, with what its last check has found. */
export interface CheckedWorkflow {
  readonly workflow: WorkflowName;
  readonly mistakes: readonly WorkerMistake[];
}

export const describeMistake = ({ problem, remedy }: WorkerMistake): string =>
  `${problem} ${remedy}`;

export async function readCheckedWorkflows(
  redis: RedisClient,
  queueId: string,
): Promise<CheckedWorkflow[]> {
  const [workflows, stored] = await Promise.all([
    readWorkflows(redis, queueId),
    redis.ask((client) => client.hgetall(redis.keys.mistakes(queueId))),
  ]);
  return workflows.map((workflow) => ({
    workflow,
    mistakes: JSON.parse(stored[workflow.id ?? ''] ?? '[]') as WorkerMistake[],
  }));
}

/** Returns the workflows that currently consume a queue with this name. */
export async function workflowsConsuming(
  redis: RedisClient,
  name: string,
): Promise<CheckedWorkflow[]> {
  const named = (await registeredQueues(redis)).filter(({ queue }) => queue === name);
  return (
    await Promise.all(named.map(({ queueId }) => readCheckedWorkflows(redis, queueId)))
  ).flat();
}

/** The timeout for reading a queue's workflows from Redis (`READ_LIMIT_MS`), and how long the result is cached. */
const READ_LIMIT_MS = 1000;
const READING_MS = 60_000;
const readings = new Map<string, { readonly at: number; readonly all: Promise<WorkflowName[]> }>();

/** Returns the other workflows that consume a queue. Cached, because every execution calls it. Never rejects. */
export async function otherWorkflows(
  withRedis: WithRedis,
  queueId: string,
  workflowId: string | undefined,
): Promise<WorkflowName[]> {
  let reading = readings.get(queueId);
  if (!reading || performance.now() - reading.at > READING_MS) {
    const request = withRedis((redis) => readWorkflows(redis, queueId));
    const late = () => new Error('Redis did not respond in time');
    const all = withTimeout(READ_LIMIT_MS, request, late).catch(() => []);
    reading = { at: performance.now(), all };
    readings.set(queueId, reading);
  }
  return (await reading.all).filter(({ id }) => id !== workflowId);
}

const reportWorkflowScript = luaScript(__dirname, 'reportWorkflow', {
  keys: { workflows: lua.key, mistakes: lua.key },
  args: {
    id: lua.text,
    name: lua.optional(lua.text),
    mistakes: lua.optional(lua.text),
    timeoutMs: lua.number,
  },
  reply: lua.reply<[id: string, name: string][]>(),
});

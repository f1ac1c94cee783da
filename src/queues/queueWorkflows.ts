import { withTimeout } from '../core/retryWhileUnavailable';
import { Sweeper } from '../core/sweeper';
import type { WorkflowName } from '../domain/task';
import type { RedisClient, WithRedis } from '../redis/client';
import { luaScript } from '../redis/script';
import { lua } from '../redis/scriptTypes';

const REPORT_EVERY_MS = 20_000;
/** A workflow counts as stopped if it has sent no heartbeat for this long. */
const HEARTBEAT_TIMEOUT_MS = 65_000;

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
 * duplicates a workflow and forgets to change the copy's queue.
 */
export class QueueSharing {
  private readonly sweeper: Sweeper;
  private known = '';

  /** @param shared called when the set of other workflows on the queue changes and is not empty */
  constructor(
    private readonly redis: RedisClient,
    private readonly queueId: string,
    private readonly workflow: WorkflowName,
    private readonly shared: (others: readonly WorkflowName[]) => void,
  ) {
    // Ignore errors: these heartbeats only feed a warning, and the next heartbeat replaces a failed attempt.
    this.sweeper = new Sweeper(
      REPORT_EVERY_MS,
      () => this.report(),
      () => undefined,
    );
    this.sweeper.request();
  }

  /** Stops the heartbeats and unregisters this workflow from the queue. Never rejects. */
  async stop(): Promise<void> {
    this.sweeper.stop();
    await this.run(undefined).catch(() => undefined);
  }

  private async report(): Promise<void> {
    const { id = '', name } = this.workflow;
    const others = await this.run(name || id);
    const known = others.map((one) => one.id).join();
    if (known !== '' && known !== this.known) this.shared(others);
    this.known = known;
  }

  private async run(name: string | undefined): Promise<WorkflowName[]> {
    const { redis, queueId, workflow } = this;
    // An unsaved workflow has no ID. It cannot be published, so there is nothing to report.
    if (workflow.id === undefined) return [];
    const others = await reportWorkflowScript.run(
      redis,
      { workflows: redis.keys.workflows(queueId) },
      { id: workflow.id, name, timeoutMs: HEARTBEAT_TIMEOUT_MS },
    );
    return others.map(([id, known]) => ({ id, name: known }));
  }
}

/** Returns the workflows that currently consume a queue, except any on version 1.0.0, which sends no heartbeats. */
export async function workflowsOf(redis: RedisClient, queueId: string): Promise<WorkflowName[]> {
  const all = await redis.ask((client) => client.hgetall(redis.keys.workflows(queueId)));
  return Object.entries(all).map(([id, text]) => ({ id, name: text.replace(/^\d+ /, '') }));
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
    const request = withRedis((redis) => workflowsOf(redis, queueId));
    const late = () => new Error('Redis did not respond in time');
    const all = withTimeout(READ_LIMIT_MS, request, late).catch(() => []);
    reading = { at: performance.now(), all };
    readings.set(queueId, reading);
  }
  return (await reading.all).filter(({ id }) => id !== workflowId);
}

/** Returns the IDs of all workflows that have ever consumed a queue. */
export async function earlierWorkflowsOf(redis: RedisClient, queueId: string): Promise<string[]> {
  const triggers = await redis.ask((client) => client.hkeys(redis.keys.topologies(queueId)));
  return [...new Set(triggers.map((trigger) => trigger.split('/')[0] ?? ''))].filter(Boolean);
}

const reportWorkflowScript = luaScript(__dirname, 'reportWorkflow', {
  keys: { workflows: lua.key },
  args: { id: lua.text, name: lua.optional(lua.text), timeoutMs: lua.number },
  reply: lua.reply<[id: string, name: string][]>(),
});

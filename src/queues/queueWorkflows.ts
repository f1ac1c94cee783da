import { withTimeout } from '../core/retryWhileUnavailable';
import { Sweeper } from '../core/sweeper';
import type { WorkflowName } from '../domain/task';
import type { RedisClient, WithRedis } from '../redis/client';
import { luaScript, pairsOf } from '../redis/script';

const REPORT_EVERY_MS = 20_000;
/** A workflow that has not reported for so long has stopped, ms. */
const HEARTBEAT_TIMEOUT_MS = 65_000;

/** For people. RabbitMQ gives each task to one consumer, whatever it is about. */
export const SHARED_HINT =
  'Each task goes to only one of them, whatever its intent is. Give each workflow its own queue, or unpublish all but one.';

/** For people. @param others the workflows beside this one */
export function describeSharing(queue: string, others: readonly WorkflowName[]): string {
  const names = others.map(({ name }) => `"${name}"`).join(', ');
  return `queue "${queue}" is also consumed by ${others.length === 1 ? 'workflow' : 'workflows'} ${names}. ${SHARED_HINT}`;
}

/**
 * Tells the other workflows that consume a queue about this one, and finds them. People duplicate a workflow and forget
 * that the copy has the same queue.
 */
export class QueueSharing {
  private readonly sweeper: Sweeper;
  private known = '';

  /** @param shared called when the other workflows change, unless there are none */
  constructor(
    private readonly redis: RedisClient,
    private readonly queueId: string,
    private readonly workflow: WorkflowName,
    private readonly shared: (others: readonly WorkflowName[]) => void,
  ) {
    // Nothing depends on it. The next report makes up for one that failed.
    this.sweeper = new Sweeper(
      REPORT_EVERY_MS,
      () => this.report(),
      () => undefined,
    );
    this.sweeper.request();
  }

  /** Does not reject. */
  async stop(): Promise<void> {
    this.sweeper.stop();
    await this.run('').catch(() => undefined);
  }

  private async report(): Promise<void> {
    const { id = '', name } = this.workflow;
    const others = await this.run(name || id);
    const known = others.map((one) => one.id).join();
    if (known !== '' && known !== this.known) this.shared(others);
    this.known = known;
  }

  private async run(name: string): Promise<WorkflowName[]> {
    const { redis, queueId, workflow } = this;
    // A workflow that was never saved has no id, and cannot be published.
    if (workflow.id === undefined) return [];
    const args = [workflow.id, name, HEARTBEAT_TIMEOUT_MS];
    const others = await redis.run(reportWorkflowScript, [redis.keys.workflows(queueId)], args);
    return pairsOf(others as string[]).map(([id, known]) => ({ id, name: known }));
  }
}

/** The workflows that consume a queue now. Those of version 1.0.0 do not report. */
export async function workflowsOf(redis: RedisClient, queueId: string): Promise<WorkflowName[]> {
  const all = await redis.ask((client) => client.hgetall(redis.keys.workflows(queueId)));
  return Object.entries(all).map(([id, text]) => ({ id, name: text.replace(/^\d+ /, '') }));
}

/** Longest wait for Redis, and how long its answer is used, ms. */
const READ_LIMIT_MS = 1000;
const READING_MS = 60_000;
const readings = new Map<string, { readonly at: number; readonly all: Promise<WorkflowName[]> }>();

/** The workflows that consume a queue beside this one, for each of its executions. Does not reject. */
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

/** Ids of all workflows that ever consumed a queue. */
export async function earlierWorkflowsOf(redis: RedisClient, queueId: string): Promise<string[]> {
  const triggers = await redis.ask((client) => client.hkeys(redis.keys.topologies(queueId)));
  return [...new Set(triggers.map((trigger) => trigger.split('/')[0] ?? ''))].filter(Boolean);
}

const reportWorkflowScript = luaScript(__dirname, 'reportWorkflow');

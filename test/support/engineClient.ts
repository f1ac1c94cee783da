import type {
  BrokerSettings,
  DeliveryItem,
  DispatchRequest,
  Json,
  LiveToken,
  RedisSettings,
  RunEnd,
  WaitingExecution,
  WithRedis,
} from '../../src';
import type { Engine } from './release';
import type { TestHost } from './world';

export type TaskRequest = Partial<Omit<DispatchRequest, 'to'>> & {
  readonly taskId: string;
  readonly callbackUrl?: string;
};

/** An execution that reaches Run in Parallel. */
export interface ParallelExecution extends WaitingExecution {
  /** `swarm.delivery` of its task; absent when a webhook started it. */
  readonly delivery?: string | undefined;
}

/** The ID of the n8n installation in which executions wait at Run in Parallel. */
export const INSTALLATION = 'this n8n';

/** What the nodes do with an engine, for tests that use today's and a released engine in the same way. */
export function clientOf(
  engine: Engine,
  { broker, redis }: { readonly broker: BrokerSettings; readonly redis: RedisSettings },
) {
  const withRedis: WithRedis = (act) => engine.withRedis(redis, act);
  const tokenOf = (delivery: string) => engine.readToken(delivery) as LiveToken;
  const nameOf = async (queue: string, key: string) => ({
    queueId: await withRedis((open) => engine.queueIdOfQueue(open, queue)),
    key,
  });
  return {
    withRedis,
    tokenOf,
    nameOf,
    /** Task: Dispatch, one task after the other. The task ID is the idempotency key. */
    async dispatch(queue: string, ...requests: TaskRequest[]): Promise<void> {
      for (const { callbackUrl, ...request } of requests) {
        const to = { kind: 'queue', queue } as const;
        const [result] = await engine.withPublisher(broker, (publisher) =>
          engine.dispatch({
            count: 1,
            request: () => ({ to, intent: 'work', deduplicateBy: 'task_id', ...request }),
            callbackUrl: () => callbackUrl,
            publisher,
            withRedis,
          }),
        );
        if (!result?.ok) throw result?.error;
      }
    },
    /** Task: Complete. */
    async complete(delivery: string, result: Json): Promise<void> {
      const outcome = { kind: 'complete', result } as const;
      await engine.reportOutcomeWithRetry(withRedis, tokenOf(delivery), outcome);
    },
    /** Task: Get. */
    async task(queue: string, key: string) {
      const name = await nameOf(queue, key);
      return await withRedis((open) => engine.getTask(open, name));
    },
    /** Dead Letter: Replay. */
    replay: (queue: string, options: Parameters<Engine['replay']>[3]) =>
      engine.withPublisher(broker, (publisher) =>
        engine.replay(
          { broker, queue: engine.deadQueueOf(queue), withRedis },
          publisher,
          withRedis,
          options,
        ),
      ),
    /**
     * Run in Parallel with one task for each ref. n8n runs the node again, with the same input, when the execution is
     * resumed.
     *
     * @returns the tasks with their results; undefined when the execution has to wait
     */
    async runInParallel(
      queue: string,
      refs: readonly string[],
      { delivery, ...waiting }: ParallelExecution,
    ) {
      const origin = { name: `execution ${waiting.execution}` };
      const { group_id: group } = await engine.withPublisher(broker, (publisher) =>
        engine.fanOutAndContinue(
          {
            count: refs.length,
            request: (index) => ({
              to: { kind: 'queue', queue },
              intent: 'work',
              ref: refs[index],
            }),
            parent: delivery === undefined ? undefined : tokenOf(delivery),
            place: 'Run in Parallel 0 0',
            ...{ origin, publisher, withRedis },
          },
          { installation: INSTALLATION, asked: [origin.name] },
        ),
      );
      return await withRedis(async (open) => {
        const isClosed = await engine.takeGroup(open, group, waiting);
        return isClosed && (await engine.getChildren(open, group, 0, refs.length));
      });
    },
  };
}

export type EngineClient = ReturnType<typeof clientOf>;

/** The items of all runs so far, in the order of their starts. */
export const itemsOf = ({ runs }: TestHost): DeliveryItem[] => runs.flatMap(({ items }) => items);

/** Waits for the first run of the task with this ID or ref. */
export async function runOf(
  host: TestHost,
  task: string,
): Promise<{ item: DeliveryItem; delivery: string; end(end?: RunEnd): void }> {
  for (let count = 1; ; count += 1) {
    await host.started(count);
    const run = host.runs[count - 1];
    const item = run?.items.find(({ task_id, ref }) => task_id === task || ref === task);
    if (!run || !item) continue;
    return {
      item,
      delivery: item.swarm.delivery,
      end: (end = { kind: 'succeeded' }) => run.end(end),
    };
  }
}

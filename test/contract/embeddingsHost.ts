import { isDeepStrictEqual } from 'node:util';

import type { IRun, ISupplyDataFunctions } from 'n8n-workflow';

import { fatalErrorOf } from '../../nodes/lib/executions/failExecution';
import type { MeteringPlan } from '../../nodes/lib/executions/meteringPlan';
import { embeddingsAdapter } from '../../nodes/lib/metering/embeddings/adapter';
import { ExecutionMeter } from '../../nodes/lib/metering/executionMeter';
import {
  type BudgetSettings,
  type LiveToken,
  messageOf,
  rateLimiterFor,
  readToken,
  stopTask,
  withRedis,
} from '../../src';
import { reportUsageIn, type UsageReport } from '../../src/base/domain/usage';
import { dispatchAll } from '../support/engine/dispatchAll';
import { type EmbeddingsServer, makeEmbeddings, startEmbeddingsServer } from './embeddingsModels';
import { serve } from '../support/process/forked';
import type { Servers } from './taskModelsHost';
import { startConsumer, TestHost } from '../support/engine/world';

/*
 * A child process that runs n8n's real embeddings nodes with metering against a mock server, and reports its
 * observations to the test.
 */

export interface EmbeddingsReport {
  /**
   * The number of requests that reached the provider over two attempts of one task. Each attempt embeds three documents
   * and a query. The first attempt fails in the vector store.
   */
  readonly requests: number;
  readonly usage: UsageReport | undefined;
  readonly isReused: boolean;
  /** Whether the first attempt's vectors equal those of an unmetered model. */
  readonly isUnchanged: boolean;
  /** The number of node runs that n8n recorded, and how many of them are marked as metered. */
  readonly runs: readonly [number, number];
  /**
   * The rate limit that metering created automatically: its name (without the hash suffix), and the tokens-per-minute
   * limit learned from the provider.
   */
  readonly rateLimit: readonly [string, number | null];
  /** The numbers of requests sent and of requests metered, for a query whose first response is a 429. */
  readonly after429: readonly [number, number];
  /**
   * After the task is stopped: the error of the in-flight call, the error of the next call, and the number of further
   * requests sent.
   */
  readonly stopped: readonly [string, string, number];
  /**
   * For a call that exceeds the budget: its error, whether the error ends the execution, and the number of requests
   * sent.
   */
  readonly overBudget: readonly [string, boolean, number];
  /**
   * The numbers of requests sent and of requests metered, for a query made after the vector store node has finished.
   */
  readonly afterClose: readonly [number, number];
}

export interface RetryReport {
  readonly requests: number;
  readonly calls: number | undefined;
  readonly isReused: boolean;
  /** The error message for a request that the provider rejects with 401. */
  readonly rejected: string;
}

const QUEUE = 'embeddings';
const STORE = { name: 'Store', type: 'store', typeVersion: 1 };

async function start({ broker, redis }: Servers) {
  const host = new TestHost(() => undefined);
  await startConsumer({ broker, redis }, { queue: QUEUE, retry: { baseMs: 0 } }, host);

  async function runOf(task: string, attempt: number) {
    const to = { kind: 'queue', queue: QUEUE } as const;
    if (attempt === 1) await dispatchAll(broker, [{ to, intent: 'embed', taskId: task }]);
    for (let count = 1; ; count += 1) {
      await host.started(count);
      const { items: [item] = [], end } = host.runs[count - 1] ?? {};
      if (end && item?.task_id === task && item.swarm.attempt === attempt) return { item, end };
    }
  }

  /** Mocks the parts of an n8n execution that a vector store's embeddings sub-node uses, for one attempt of a task. */
  async function begin(
    { name, url }: { name: string; url: string },
    task: string,
    attempt: number,
    { budget, prices = [] }: { budget?: BudgetSettings; prices?: MeteringPlan['prices'] } = {},
  ) {
    const { item, end } = await runOf(task, attempt);
    const { delivery } = item.swarm;
    const ends: ((run: IRun) => Promise<void>)[] = [];
    const flow: Record<string, Record<string, number>> = {};
    const addHandler = (at: string, handler: never) => at.endsWith('After') && ends.push(handler);
    const context = {
      parentNode: STORE,
      executeData: { node: STORE },
      runExecutionData: { resultData: { runData: {} }, executionData: { contextData: { flow } } },
      additionalData: { hooks: { addHandler } },
      getNode: () => ({ id: 'e', name: 'Embeddings', type: name, typeVersion: 1 }),
      getWorkflow: () => ({ id: task, name: 'A test' }),
      getMode: () => 'trigger',
      getExecutionId: () => `${task} ${attempt}`,
      getInputData: () => [{ json: item }],
    } as unknown as ISupplyDataFunctions;
    const tasks = [{ delivery, budget: budget ?? { ifUsedUp: 'dead_letter' as const } }];
    const plan = { trigger: 'Trigger', timeZone: 'UTC', maxMs: 60_000, reusesResponses: true };
    const meter = new ExecutionMeter({ ...plan, tasks, prices }, redis);
    let runs = 0;
    const model = await makeEmbeddings(name, url, () => (runs += 1));
    const supplied = await embeddingsAdapter.supplied?.(meter, context, { response: model });
    const token = readToken(delivery) as LiveToken;
    return {
      ...{ context, model, token, delivery },
      runs: () => [runs, flow.agentSwarmMeteredRuns?.Embeddings ?? 0] as const,
      close: () => supplied?.closeFunction?.(),
      usage: async () =>
        reportUsageIn(
          await withRedis(redis, (open) =>
            open.ask((client) => client.hgetall(open.keys.task(token.queueId, token.key))),
          ),
        ),
      async fail() {
        const error = { name: 'Error', message: 'the database is down' };
        const resultData = { error, lastNodeExecuted: STORE.name, runData: {} };
        const run = { status: 'error', startedAt: new Date(), data: { resultData } };
        for (const handler of ends) await handler(run as unknown as IRun);
        end({ kind: 'failed', error });
      },
    };
  }

  type Execution = Awaited<ReturnType<typeof begin>>;
  const embed = async ({ model, delivery }: Pick<Execution, 'model' | 'delivery'>) => [
    await model.embedQuery('a question'),
    ...(await model.embedDocuments(['one\ntext', 'one\ntext', `the item has ${delivery}`])),
  ];

  async function follow(name: string, server: EmbeddingsServer): Promise<EmbeddingsReport> {
    const node = { name, url: server.url };
    const first = await begin(node, name, 1);
    const vectors = await embed(first);
    await first.fail();
    const second = await begin(node, name, 2);
    const again = await embed(second);
    const report = { requests: server.requests, usage: await second.usage(), runs: second.runs() };
    const { rateLimits } = rateLimiterFor(redis);
    const [limit = ''] = await rateLimits.ofWorkflow(name);
    const learned = (await rateLimits.state(limit))?.provider?.total?.limit ?? null;

    const query = async ({ model, usage }: Execution) => {
      const [sent, counted] = [server.requests, (await usage())?.calls ?? 0];
      await model.embedQuery('another question');
      return [server.requests - sent, ((await usage())?.calls ?? 0) - counted] as const;
    };
    server.next.push(429);
    const after429 = await query(second);

    const sent = server.requests + 1;
    server.next.push(0);
    const running = second.model.embedDocuments(['never']).then(String, messageOf);
    await server.until(() => server.requests === sent);
    await withRedis(redis, (open) => stopTask(open, second.token));
    const aborted = await running;
    const refused = await second.model.embedQuery('late').then(String, messageOf);
    const stopped = [aborted, refused, server.requests - sent] as const;
    await second.fail();

    const model = limit.slice(limit.indexOf(':') + 1, -13);
    const poor = await begin(node, `${name}, poor`, 1, {
      budget: { ifUsedUp: 'dead_letter', perTask: 1000 },
      prices: [{ model, input: 1, output: 0 }],
    });
    const error = await poor.model.embedDocuments(['a long text']).then(String, messageOf);
    const isFatal = fatalErrorOf(poor.context)?.message === error;
    const overBudget = [error, isFatal, server.requests - sent] as const;
    await poor.close();
    const afterClose = await query(poor);
    await poor.fail();

    const plain = await embed({ model: await makeEmbeddings(name, server.url), delivery: '' });
    const withoutSerial = (all: number[][]) => all.map(([, ...rest]) => rest);
    return {
      ...{ ...report, after429, stopped, overBudget, afterClose },
      isReused: isDeepStrictEqual(again, vectors),
      isUnchanged: isDeepStrictEqual(withoutSerial(plain), withoutSerial(vectors)),
      rateLimit: [limit.slice(0, -13), learned],
    };
  }

  async function retry(name: string, server: EmbeddingsServer): Promise<RetryReport> {
    const node = { name, url: server.url };
    const first = await begin(node, `${name}, retried`, 1);
    server.next.push(500);
    const vector = await first.model.embedQuery('a question');
    await first.fail();
    const { model, usage, token, fail } = await begin(node, `${name}, retried`, 2);
    const isReused = isDeepStrictEqual(await model.embedQuery('a question'), vector);
    server.next.push(401);
    const rejected = await model.embedQuery('another question').then(String, messageOf);
    const calls = (await usage())?.calls;
    await withRedis(redis, (open) => stopTask(open, token));
    await fail();
    return { requests: server.requests, calls, isReused, rejected };
  }

  return async ([way, name]: readonly ['follow' | 'retry', string]) => {
    const server = await startEmbeddingsServer();
    return await { follow, retry }[way](name, server).finally(() => server.stop());
  };
}

void serve(start);

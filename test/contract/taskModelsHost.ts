import type { IRun, ISupplyDataFunctions } from 'n8n-workflow';

import { supplyModel } from '../../nodes/RateLimitedChatModel/supplyModel';
import { type LiveToken, messageOf, readToken, stopTask, withRedis } from '../../src';
import type { BrokerSettings, RedisSettings } from '../../src/base/domain/settings';
import type { DeliveryItem } from '../../src/base/domain/host';
import { usageIn } from '../../src/base/domain/usage';
import { swarmForm } from '../support/nodes/credentials';
import { dispatchAll } from '../support/engine/dispatchAll';
import { serve } from '../support/process/forked';
import { type ChatModel, makeChatModel, startLimitedServer } from '../support/llm/limitedModels';
import { type Way, WAYS } from './modelWays';
import { NEWEST_VERSION } from '../support/nodes/nodeVersions';
import { redisForm } from '../support/servers/redisAddress';
import { startConsumer, TestHost } from '../support/engine/world';

/*
 * A child process that runs n8n's real chat models behind Rate-Limited Chat Model. It reports to the test how each
 * model behaves when a task is retried, gets HTTP 429, and is stopped.
 */

export interface Servers {
  readonly broker: BrokerSettings;
  readonly redis: RedisSettings;
}

/** The observations for one task, whose agent calls the model in one of the `WAYS` (plain, streamed, with tools). */
export interface TaskReport {
  /**
   * The responses that two attempts of the task got for the same prompt. `requests` is the total number of requests
   * that reached the provider.
   */
  readonly answers: readonly string[];
  readonly requests: number;
  /** The LLM usage recorded for the task after its first attempt and its retry. */
  readonly counted: { readonly calls: number; readonly priced: number };
  /** The eventual response to a request that the provider first rejects with HTTP 429. */
  readonly after429: string;
  /**
   * The errors after the task is stopped: `aborted` from the model call that was in flight, and `refused` from the next
   * call.
   */
  readonly aborted: string;
  readonly refused: string;
  /** Number of requests that reached the provider after the task was stopped. */
  readonly late: number;
}

const QUEUE = 'models';
/** LangChain models that cannot abort an HTTP request. The request continues, and its response is discarded. */
const GOES_ON = ['Google Gemini', 'Mistral Cloud'];
const TRIGGER = { name: 'Trigger', type: 'n8n-nodes-agent-swarm.agentSwarmTrigger' };

/** The errors that this package has logged. It logs an error when a model lacks an expected internal API. */
const missing: string[] = [];

/** Mocks the n8n context that an agent's model sub-node receives in the execution for `item`. */
function startExecution(item: DeliveryItem, redis: RedisSettings, model: ChatModel) {
  const ends: ((run: IRun) => Promise<void>)[] = [];
  const items = [{ json: item }];
  const start = { all: () => items, pairedItem: () => items[0] };
  const given: Readonly<Record<string, unknown>> = {
    // Give each task its own rate limit. In a shared limit, the deliberately hanging requests would block other tasks.
    rateLimit: item.task_id,
  };
  const context = {
    parentNode: { name: 'Agent', type: 'agent', typeVersion: 1 },
    workflow: { nodeTypes: { getByNameAndVersion: () => undefined } },
    runExecutionData: { resultData: { runData: {} } },
    logger: { error: (text: string) => missing.push(text) },
    additionalData: {
      hooks: {
        addHandler: (at: string, end: never) => at === 'workflowExecuteAfter' && ends.push(end),
      },
    },
    getNode: () => ({ id: 'm', name: 'Limited Model', type: 'model', typeVersion: NEWEST_VERSION }),
    getInputConnectionData: async () => model,
    getNodeParameter: (name: string, _item: number, otherwise: unknown) => given[name] ?? otherwise,
    evaluateExpression: () => undefined,
    getCredentials: async () => swarmForm(redisForm(redis)),
    getInstanceId: () => 'n8n',
    getWorkflow: () => ({ id: 'w', name: 'A test' }),
    getMode: () => 'trigger',
    getExecutionId: () => `${item.task_id} ${item.swarm.attempt}`,
    getExecutionContext: () => ({ triggerNode: TRIGGER }),
    getParentNodes: () => [TRIGGER],
    getInputData: () => items,
    getWorkflowDataProxy: () => ({ $: () => start, $input: start }),
    addInputData: () => ({ index: 0 }),
    addOutputData: () => undefined,
  } as unknown as ISupplyDataFunctions;
  return {
    context,
    /** Ends the execution as if a node after the agent had failed. */
    async fail() {
      const error = { name: 'Error', message: 'a later node failed' };
      const resultData = { error, lastNodeExecuted: 'Later', runData: {} };
      const run = { status: 'error', startedAt: new Date(), data: { resultData } };
      for (const end of ends) await end(run as unknown as IRun);
      return { kind: 'failed', error } as const;
    },
  };
}

async function start({ broker, redis }: Servers) {
  const host = new TestHost(() => undefined);
  const settings = { queue: QUEUE, prefetch: 50, retry: { baseMs: 0 } };
  await startConsumer({ broker, redis }, settings, host);

  const runOf = async (task: string, attempt: number) => {
    for (let count = 1; ; count += 1) {
      await host.started(count);
      const { items = [], end } = host.runs[count - 1] ?? {};
      const [item] = items;
      if (end && item?.task_id === task && item.swarm.attempt === attempt) return { item, end };
    }
  };
  const counted = async ({ queueId, key }: LiveToken): Promise<TaskReport['counted']> => {
    const hash = await withRedis(redis, (open) =>
      open.ask((client) => client.hgetall(open.keys.task(queueId, key))),
    );
    const { calls = 0, unpriced = 0, cost = 0 } = usageIn(hash) ?? {};
    return { calls, priced: cost > 0 ? calls - unpriced : 0 };
  };

  async function follow(name: string, what: string, way: Way): Promise<TaskReport> {
    const server = await startLimitedServer(false);
    const task = `${name}, ${what}`;
    const begin = async (attempt: number) => {
      const { item, end } = await runOf(task, attempt);
      const execution = startExecution(item, redis, await makeChatModel(name, server.url));
      const { response, closeFunction } = await supplyModel(execution.context, 0);
      return {
        token: readToken(item.swarm.delivery) as LiveToken,
        call: way(response as ChatModel),
        async fail() {
          await closeFunction?.();
          end(await execution.fail());
        },
      };
    };
    try {
      const to = { kind: 'queue', queue: QUEUE } as const;
      await dispatchAll(broker, [{ to, intent: 'ask', taskId: task }]);
      const first = await begin(1);
      const answers = [await first.call()];
      await first.fail();
      const { token, call, fail } = await begin(2);
      answers.push(await call());
      const { requests } = server.seen;
      const report = { answers, requests, counted: await counted(token) };

      server.refuseNext = true;
      const after429 = await call().catch(messageOf);
      const sent = server.seen.requests;

      server.together = Infinity;
      const running = call().catch(messageOf);
      await server.until((seen) => seen.requests > sent);
      await withRedis(redis, (open) => stopTask(open, token));
      const aborted = await running;
      if (!GOES_ON.includes(name)) await server.until((seen) => seen.left === 1);
      const refused = await call().catch(messageOf);
      await fail();
      return { ...report, after429, aborted, refused, late: server.seen.requests - sent - 1 };
    } finally {
      await server.stop();
    }
  }

  return async (name: string): Promise<Record<string, TaskReport>> => {
    const reports = Object.entries(WAYS).map(
      async ([what, way]) => [what, await follow(name, what, way)] as const,
    );
    const all = Object.fromEntries(await Promise.all(reports));
    if (missing.length > 0) throw new Error(missing.splice(0).join('\n'));
    return all;
  };
}

void serve(start);

import type { IExecuteFunctions, INode, ISupplyDataFunctions } from 'n8n-workflow';

import {
  beginCall,
  type LiveToken,
  rateLimiterFor,
  type RedisSettings,
  withRedis,
  type WithRedis,
} from '../../src/internal';
import { DeliveryFinder } from '../executions/deliveryFinder';
import { fatalErrorOf } from '../executions/failExecution';
import { traceOfDelivery } from '../executions/origin';
import { parentContext } from '../internals/subNode';
import type { View } from './executionView';
import type { CallLimiter, GateOptions } from './gate';
import { endAfterRefusal, type Money, type MoneySource, readMoney } from './modelCosts';
import { rememberRequest } from './reports/bookedRequests';
import type { GateSettings } from './settings';
import type { CallTasks } from './tasksOfCall';
import type { Tenants } from './tenant';

/** The context of the node that sends the requests: a sub-node that supplies a model, a main node, or a tool. */
export type MeteredContext = ISupplyDataFunctions | IExecuteFunctions;

/** The provider API to which LLM requests are sent. */
export interface Endpoint {
  /** The provider's name in OpenTelemetry's semantic conventions, or `openai_compatible`. */
  readonly provider: string;
  /** The base URL, used to look up the prices of an OpenAI-compatible server. */
  readonly address: string | undefined;
  /** False if `provider` is only a guess. In that case, the provider's published prices may not apply. */
  readonly isIdentified: boolean;
  /**
   * Returns the name of the default rate limit for a model at this endpoint, used when the user has not selected a rate
   * limit.
   */
  rateLimitOf(modelName: string): string;
}

/** The inputs for a `NodeMeter`, read from the settings of Rate-Limited Chat Model or Agent Swarm Trigger. */
export interface MeterSource extends MoneySource {
  readonly context: MeteredContext;
  readonly itemIndex: number;
  readonly redis: RedisSettings;
  readonly settings: GateSettings;
  readonly tasks: CallTasks;
  readonly tenants: Tenants;
  /**
   * The ID of the task's queue. It links the queue to the rate limits that its tasks use, so that the queue's prefetch
   * can adapt to them.
   */
  readonly queueId: string | undefined;
  readonly reusesResponses: boolean;
  readonly traceparent: string | undefined;
  readonly view: View;
}

/**
 * The task that the LLM requests belong to. Stopping the task aborts the requests. A request may reuse a cached
 * response from an earlier attempt of the task.
 */
export interface TaskOptions {
  readonly token: LiveToken;
  /** Whether this is the execution's only task, in which case stopping the task ends the execution. */
  readonly isAlone: boolean;
  /** All tasks of a batch execution, if known. The execution is ended only when all of them are stopped. */
  readonly batch?: readonly LiveToken[] | undefined;
  readonly reusesResponses: boolean;
}

/**
 * Everything that an adapter needs to meter one node's requests: the tasks and tenant to charge, the applicable limits,
 * and the view that displays the requests.
 */
export class NodeMeter {
  readonly withRedis: WithRedis;
  /** The cached result of n8n's `getNode`, which makes a deep copy on every call. */
  readonly node: INode;

  private constructor(
    readonly source: MeterSource,
    readonly money: Money,
  ) {
    this.node = source.context.getNode();
    this.withRedis = (operation) => withRedis(source.redis, operation);
  }

  /** @throws NodeOperationError if Budget or Prices is invalid. The execution is failed as well. */
  static async open(source: MeterSource): Promise<NodeMeter> {
    const money = await readMoney(source, (operation) => withRedis(source.redis, operation));
    return new NodeMeter(source, money);
  }

  /**
   * The task to use for cancellation and response caching. Undefined if the execution has no task, such as a test run
   * or a chat. Also undefined in a manual retry.
   */
  get task(): TaskOptions | undefined {
    const { context, tasks, reusesResponses } = this.source;
    const [token, ...others] = tasks.tasks;
    if (!token || context.getMode() === 'retry') return undefined;
    const { isAlone, batch } = tasks;
    return { token, isAlone, batch, reusesResponses: reusesResponses && others.length === 0 };
  }

  get limiter(): CallLimiter {
    const { context, redis, settings, queueId } = this.source;
    const rateLimiter = rateLimiterFor(redis);
    const { rateLimits } = rateLimiter;
    const { id: workflowId = '' } = context.getWorkflow();
    const register = async (rateLimit: string) => {
      await rateLimits.addToWorkflow(workflowId, rateLimit);
      if (queueId !== undefined) await rateLimits.addToQueue(queueId, rateLimit);
      if (!settings.limits) return;
      await rateLimits.apply(rateLimit, settings.limits, `${workflowId}:${this.node.id}`);
    };
    return {
      async begin(options) {
        // Ignore errors here. If Redis is unavailable, `beginCall` waits for it to recover.
        await register(options.rateLimit).catch(() => undefined);
        return await beginCall(rateLimiter, { ...options, queueId });
      },
      limitsOf: async (name) => (await rateLimits.state(name))?.limits,
    };
  }

  gateOptions(endpoint: Endpoint): GateOptions {
    const { source, node } = this;
    const { context, settings, tenants, traceparent } = source;
    const parent = context.getExecutionContext?.()?.parentExecutionId;
    return {
      node,
      settings,
      rateLimitOf: (modelName) => settings.rateLimit ?? endpoint.rateLimitOf(modelName),
      executions: [context.getExecutionId(), parent].flatMap((id) => (id ? [id] : [])),
      learn: `${context.getWorkflow().id ?? ''}:${node.name}`,
      cancelled: context.getExecutionCancelSignal?.(),
      costs: this.money.costsAt(endpoint),
      onPaid: (call) => rememberRequest(context, call),
      tenant: tenants.first,
      endExecution: (error) => endAfterRefusal(source, error),
      fatalError: () => fatalErrorOf(context),
      traced: { provider: endpoint.provider, traceparent },
    };
  }
}

/** Returns the trace context of the task that an item belongs to. */
export function traceOfRun(context: MeteredContext, itemIndex: number): string | undefined {
  try {
    const finder = new DeliveryFinder(parentContext(context));
    return traceOfDelivery(finder.taskOf(itemIndex)?.swarm);
  } catch {
    // The execution has no task, and therefore no trace context.
    return undefined;
  }
}

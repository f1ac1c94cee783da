import type { IExecuteFunctions, INode, ISupplyDataFunctions } from 'n8n-workflow';

import {
  beginCall,
  type LiveToken,
  rateLimiterFor,
  type RedisSettings,
  withRedis,
  type WithRedis,
} from '../../src';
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

/** Where requests go. */
export interface Endpoint {
  /** Its name in OpenTelemetry, or `openai_compatible`. */
  readonly provider: string;
  /** The base URL, by which the prices of a compatible server are found. */
  readonly address: string | undefined;
  /** False if `provider` is only a guess, so that a published price may be wrong. */
  readonly isIdentified: boolean;
  /** Name of the automatic rate limit of a model at this endpoint. */
  rateLimitOf(modelName: string): string;
}

/** From the form of Rate-Limited Chat Model, or from that of Agent Swarm Trigger. */
export interface MeterSource extends MoneySource {
  readonly context: MeteredContext;
  readonly itemIndex: number;
  readonly redis: RedisSettings;
  readonly settings: GateSettings;
  readonly tasks: CallTasks;
  readonly tenants: Tenants;
  /** The queue whose automatic prefetch follows the rate limits of these requests. */
  readonly queueId: string | undefined;
  readonly reusesResponses: boolean;
  readonly traceparent: string | undefined;
  readonly view: View;
}

/** The task whose stop ends the requests, and whose earlier attempts may have their responses. */
export interface TaskOptions {
  readonly token: LiveToken;
  /** Whether the execution works on this task alone, so that it may be ended for its sake. */
  readonly isAlone: boolean;
  /** Otherwise all of its tasks, if they are known. It is ended when they are all stopped. */
  readonly batch?: readonly LiveToken[] | undefined;
  readonly reusesResponses: boolean;
}

/** Everything that an adapter needs to meter the requests of one node: who pays, which limits apply, where it shows. */
export class NodeMeter {
  readonly withRedis: WithRedis;
  /** Read once, because `getNode` makes a deep copy. */
  readonly node: INode;

  private constructor(
    readonly source: MeterSource,
    readonly money: Money,
  ) {
    this.node = source.context.getNode();
    this.withRedis = (operation) => withRedis(source.redis, operation);
  }

  /** @throws NodeOperationError for an invalid Budget or Prices, after ending the execution */
  static async open(source: MeterSource): Promise<NodeMeter> {
    const money = await readMoney(source, (operation) => withRedis(source.redis, operation));
    return new NodeMeter(source, money);
  }

  /** Undefined in a test, a chat, and an execution that a user retries. */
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
        // When Redis is unavailable the request waits for it below.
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

/** The trace context of the delivery that the run works on. */
export function traceOfRun(context: MeteredContext, itemIndex: number): string | undefined {
  try {
    const finder = new DeliveryFinder(parentContext(context));
    return traceOfDelivery(finder.taskOf(itemIndex)?.swarm);
  } catch {
    // A run without a delivery.
    return undefined;
  }
}

import { randomUUID } from 'node:crypto';

import type { INode } from 'n8n-workflow';

import { ChatCalls } from '../../../nodes/lib/metering/chatModels/chatCalls';
import { readRequest } from '../../../nodes/lib/metering/chatModels/estimate';
import { attachToModel } from '../../../nodes/lib/metering/chatModels/meterModel';
import type { Meter } from '../../../nodes/lib/metering/llmRequest';
import { DEFAULTS } from '../../../nodes/lib/metering/settings';
import type { CallTasks } from '../../../nodes/lib/metering/tasksOfCall';
import type {
  BudgetSettings,
  CallOptions,
  CallResult,
  ModelRequest,
  OwnPrices,
} from '../../../src';
import { TaskData } from '../../../src/base/failures/taskData';
import type { MeterOptions } from '../../../src/engine/metering/meteredRequest';
import { RequestCosts, type RequestCostsOptions } from '../../../src/engine/metering/requestCosts';

export const node = { name: 'Model', type: 'model', parameters: {} } as unknown as INode;

/** The model and estimated token usage of a sample LLM request. */
export const request = { model: 'm', input: 10, output: 100 };

export interface CostsOptions extends Partial<Omit<RequestCostsOptions, 'tasks'>> {
  readonly budget?: BudgetSettings;
  readonly prices?: OwnPrices | undefined;
  readonly tasks?: CallTasks;
}

/** Creates a `RequestCosts` for tests, by default with no task and no Redis. */
export const costsWith = ({ budget, prices, tasks, ...more }: CostsOptions) =>
  new RequestCosts({
    budgets: [budget ?? { ifUsedUp: 'dead_letter' }],
    model: { provider: 'openai' },
    ownPrices: prices,
    tasks: tasks?.tasks ?? [],
    withRedis: () => Promise.reject(new Error('no Redis')),
    workflow: { id: 'w', name: 'Work' },
    tenant: '',
    timeZone: 'UTC',
    ...more,
  });

type Answer = (
  options: CallOptions,
  nth: number,
  grant: () => CallResult,
) => CallResult | Promise<CallResult>;

/**
 * Creates the `ChatCalls` of a model with a mock rate limiter. `answer` supplies the limiter's reply to each request for
 * capacity; by default, all are allowed.
 *
 * `enter` starts a call without a model, and `attach` connects a model. There are three logs:
 *
 * - `asked`: the requests for capacity
 * - `reported`: the outcomes reported to the limiter, as `[request number, method, ...arguments]`
 * - `shown`: the output for n8n's execution view
 */
export function newCallback(
  {
    cancelled,
    task,
    passesRefusalOn = false,
    endExecution = async () => undefined,
    ...options
  }: Partial<
    MeterOptions & Pick<Meter, 'cancelled' | 'task' | 'passesRefusalOn' | 'endExecution'>
  > = {},
  answer: Answer = (_options, _nth, grant) => grant(),
) {
  const asked: CallOptions[] = [];
  const reported: unknown[] = [];
  const shown: unknown[] = [];
  const grant = (nth: number): CallResult => ({
    kind: 'begun',
    call: {
      reservation: {
        rateLimit: 'b',
        id: String(nth),
        tenant: '',
        learn: '',
        reserved: { requests: 1, input: 10, output: 100 },
        leaseMs: 1000,
      },
      waitedMs: 5,
      end: async (usage) => void reported.push([nth, 'end', usage]),
      refused: async (ms, { provider } = {}) =>
        void reported.push([nth, 'refused', ms, ...(provider ? [provider] : [])]),
      notSent: async () => void reported.push([nth, 'notSent']),
    },
  });
  const executions = [`execution-${randomUUID()}`];
  const traced = options.traced ?? { provider: 'openai', traceparent: undefined };
  const meter: Meter = {
    ...{ node, cancelled, task, passesRefusalOn },
    limiter: {
      begin: async (one) => {
        const nth = asked.push(one);
        return await answer(one, nth, () => grant(nth));
      },
      readConfiguredLimits: async () => undefined,
    },
    optionsAt: async () => ({
      ...{ rateLimit: 'b', initialLimits: undefined, maxMs: 1000, tenant: '', learn: 'w:Model' },
      ...{ executions, traced, costs: costsWith({}) },
      ...options,
    }),
    view: {
      enter: (facts) => ({
        ended: (more) => shown.push({ ...facts, ...more }),
        refused: ({ message }) => shown.push(message),
      }),
    },
    endExecution,
    fatalError: () => undefined,
    readTaskData: () => new TaskData(),
  };
  const { provider } = traced;
  const endpoint = { provider, address: undefined, isIdentified: true, rateLimitOf: () => 'b' };
  const callback = new ChatCalls(meter, { ...DEFAULTS, model: {}, onPlanIgnored() {} });
  return {
    ...{ callback, asked, reported, shown },
    enter: (id: string, one: ModelRequest) =>
      callback.enter(id, { endpoint, request: one, hasFallback: options.hasFallback }),
    attach: (model: unknown, name = node.name) =>
      attachToModel(model, name, callback, (given, params) => ({
        endpoint,
        request: readRequest(given, params, model, DEFAULTS),
      })),
  };
}

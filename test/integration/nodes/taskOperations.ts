import type { IDataObject, INodeExecutionData } from 'n8n-workflow';

import type { ConsumerEvents } from '../../../src/base/domain/events';
import type { ConsumerOptions } from '../../../src/base/domain/settings';
import { TEST_TOKEN } from '../../../src/base/redis/deliveryToken';
import { credentialForms } from '../../support/nodes/credentials';
import type { Ran, Task } from '../../support/nodes/nodeRunner';
import type { NodeRunner } from '../../support/nodes/useNodeRunner';
import { redisForm } from '../../support/servers/redisAddress';
import {
  closeTriggers,
  TestHost,
  type RunningConsumer,
  type World,
} from '../../support/engine/world';
import { eventually } from '../../support/time/until';

type Settled = ConsumerEvents['settled'];

/**
 * A set of delivered tasks. Their mock executions keep running until the test ends them. If a task finishes before its
 * execution ends, a node must therefore have reported the task's outcome.
 */
export interface Deliveries {
  readonly running: RunningConsumer;
  readonly queue: string;
  readonly items: INodeExecutionData[];
  /** The Redis keys of the tasks, in the same order as `items`. */
  readonly tasks: string[];
  /**
   * Fails the executions and waits until their tasks are settled. If a task still ends as done, a node must have
   * completed it.
   */
  settled(): Promise<Settled[]>;
  /** Like `settled`, but first waits until the trigger has applied the outcome that a node reported. */
  applied(): Promise<Settled[]>;
}

export interface TaskOperations {
  deliveries(count: number, options?: Partial<ConsumerOptions>): Promise<Deliveries>;
  /** Runs a node operation in n8n's workflow engine. The resource defaults to Task. */
  run(
    operation: string,
    items: INodeExecutionData[],
    parameters?: IDataObject,
    more?: Pick<Task, 'asTool' | 'between' | 'onError' | 'typeVersion'>,
  ): Promise<Ran>;
}

/** The output of Agent Swarm Trigger in a test execution. */
export const TEST_ITEM = { json: { swarm: { delivery: TEST_TOKEN } } };

/**
 * Returns helpers that deliver tasks and run node operations on them. Their triggers are closed after each test.
 *
 * @param broker RabbitMQ credential values; without them, the node has only Redis
 */
export function taskOperationsOf(
  world: World,
  n8n: NodeRunner,
  broker?: IDataObject,
): TaskOperations {
  const triggers: RunningConsumer[] = [];
  afterEach(() => closeTriggers(triggers.splice(0)));
  let queues = 0;
  return {
    async deliveries(count, options = {}) {
      const queue = `work-${(queues += 1)}`;
      const host = new TestHost(() => undefined);
      const running = await world.consume({ queue, drainMs: 0, ...options }, host);
      triggers.push(running);
      for (let index = 0; index < count; index += 1) {
        const body = { task_id: `t${index}`, intent: 'x' };
        await world.plain.publish(queue, body, { messageId: `t${index}` });
      }
      await host.started(count);
      const json = host.runs.flatMap(({ items }) => items) as unknown as IDataObject[];
      const all = await world.keys.tasks();
      const tasks = host.runs.flatMap(({ items }) =>
        items.map(({ task_id: id }) => taskKey(all, queue, id)),
      );
      const before = await Promise.all(tasks.map((task) => world.keys.hash(task)));
      const settled = async () => {
        const error = { name: 'Error', message: 'after the outcome' };
        // End only the original runs, not any retries that have started since.
        for (const run of host.runs.slice(0, count)) run.end({ kind: 'failed', error });
        return await running.settled(count);
      };
      return {
        running,
        queue,
        items: json.map((item) => ({ json: item })),
        tasks,
        settled,
        async applied() {
          for (const [index, task] of tasks.entries()) {
            const { fence } = before[index] ?? {};
            await eventually(async () =>
              expect(await world.keys.hash(task)).not.toMatchObject({ state: 'running', fence }),
            );
          }
          return await settled();
        },
      };
    },
    run: (operation, items, parameters = {}, more = {}) =>
      n8n.run({
        parameters: { resource: 'task', operation, ...parameters },
        credentials: credentialForms(redisForm(world.redis), broker),
        items,
        ...more,
      }),
  };
}

function taskKey(all: readonly string[], queue: string, id: string): string {
  return all.find((key) => key.endsWith(`|${queue}}:task:${id}`)) ?? '';
}

/** Maps each message ID to the result with which its delivery was settled. */
export function resultsOf(settled: readonly Settled[]): Record<string, Settled['result']> {
  return Object.fromEntries(
    settled.map(({ messageId, result }) => [messageId ?? '', result] as const),
  );
}

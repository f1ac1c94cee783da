import { randomUUID } from 'node:crypto';

import type { Outgoing } from '../../../src/base/domain/message';
import { HEADER } from '../../../src/base/domain/names';
import type { CheckingPublisher } from '../../../src/base/rabbitmq/bulkPublishing';
import { fanOut } from '../../../src/engine/groups/fanOut';
import { getChildren } from '../../../src/engine/groups/get';
import { QUEUE } from '../shared/simulatedBroker';
import type { TenantSimulation } from './simulation';
import { signed, TenantTask } from './tasks';

interface Rows {
  readonly group: string;
  readonly isAwaited: boolean;
  readonly tasks: readonly TenantTask[];
}

/**
 * Sends children as Run in Parallel does, and checks these invariants:
 *
 * 1. A hold fails a child only if a caller waits, and only in a scope that was held.
 * 2. Once its group reports that, the child starts no execution.
 *
 * `complete` checks that every other child ends.
 */
export class RowRules {
  private readonly sent: Rows[] = [];
  /** The children that a hold has failed, with the number of their executions at that time. */
  readonly failed = new Map<TenantTask, number>();

  constructor(private readonly simulation: TenantSimulation) {}

  async send(count: number, tenant: string | undefined, isAwaited: boolean): Promise<TenantTask[]> {
    const { broker, data, tasks: all } = this.simulation;
    const nameOf = (at: number) => `t${all.length + at}`;
    const messages: Outgoing[] = [];
    const publisher = { publish: async (message: Outgoing) => void messages.push(message) };
    const to = { kind: 'queue', queue: QUEUE } as const;
    const { group_id: group } = await fanOut(
      {
        count,
        request: (at) => ({ to, intent: 'model', tenant, data: { name: nameOf(at) } }),
        publisher: publisher as CheckingPublisher,
        withRedis: (operation) => operation(data.redis),
        place: randomUUID(),
        settings: { ifHeld: 'fail_if_awaited' },
      },
      { installation: 'model', asked: [], hasCaller: isAwaited },
    );
    const tasks = messages.map(
      ({ headers }, at) =>
        new TenantTask(nameOf(at), { tenant }, String(headers[HEADER.idempotencyKey])),
    );
    all.push(...tasks);
    for (const message of messages) broker.publish(signed(message));
    this.sent.push({ group, isAwaited, tasks });
    return tasks;
  }

  async check(): Promise<void> {
    const { simulation, failed } = this;
    const { spent } = simulation.budgets;
    for (const { group, isAwaited, tasks } of this.sent) {
      const children = await getChildren(simulation.data.redis, group, 0, tasks.length);
      for (const [at, task] of tasks.entries()) {
        if (children[at]?.state !== 'canceled') continue;
        task.isCanceled = true;
        const starts = simulation.executionsOf(task).length;
        if (!isAwaited || !(spent.has('') || spent.has(task.plan.tenant ?? '')))
          simulation.violate(`${task.name} was failed without a hold or a caller`);
        if (starts > (failed.get(task) ?? starts))
          simulation.violate(`${task.name} started after its caller was told that it had failed`);
        failed.set(task, starts);
      }
    }
  }
}

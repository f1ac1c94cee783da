import type { MeteringPlan } from '../../../nodes/lib/executions/meteringPlan';
import { ExecutionMeter } from '../../../nodes/lib/metering/executionMeter';
import { type BudgetSettings, DOLLAR, stopTask, withRedis } from '../../../src';
import type { DeliveryItem } from '../../../src/base/domain/host';
import { reportUsageIn } from '../../../src/base/domain/usage';
import { failure } from './failingRuns';
import { liveToken } from './groups';
import { TestHost, type useServers } from './world';

export interface MeterSetup {
  /** Max Cost per Task, in dollars. */
  readonly perTask?: number;
  readonly plan?: Partial<MeteringPlan>;
}

/** Starts a task, and mocks the parts of its n8n execution that are needed to meter LLM requests. */
export async function startMeteredTask(world: ReturnType<typeof useServers>) {
  const host = new TestHost(() => undefined);
  await world.consume({ retry: { baseMs: 0 } }, host);
  await world.plain.publish('work', { task_id: 'a', intent: 'b' });
  await host.started(1);
  const item = () => host.runs.at(-1)?.items[0] as DeliveryItem;
  const flow: Record<string, Record<string, number>> = {};

  return {
    /**
     * Mocks a new n8n execution. Returns the part of the node context that is the same for all nodes in that execution.
     */
    execution: () => ({
      runExecutionData: { resultData: { runData: {} }, executionData: { contextData: { flow } } },
      additionalData: { hooks: { addHandler: () => undefined } },
      getWorkflow: () => ({ id: 'w', name: 'A test' }),
      getMode: () => 'trigger',
      getExecutionId: () => String(host.runs.length),
      getInputData: () => [{ json: item() }],
    }),
    meter({ perTask, plan }: MeterSetup = {}) {
      const budget: BudgetSettings = {
        ifUsedUp: 'dead_letter',
        ...(perTask && { perTask: perTask * DOLLAR }),
      };
      return new ExecutionMeter(
        {
          ...{ trigger: 'Trigger', timeZone: 'UTC', maxMs: 30_000, reusesResponses: true },
          ...{ prices: [], tasks: [{ delivery: item().swarm.delivery, budget }], ...plan },
        },
        world.redis,
      );
    },
    /** Returns how many runs of the node named "Node" are marked as metered. */
    marked: () => flow.agentSwarmMeteredRuns?.Node ?? 0,
    usage: async () => reportUsageIn(await world.keys.hash((await world.keys.tasks())[0] ?? '')),
    stop: () => withRedis(world.redis, (redis) => stopTask(redis, liveToken(item()))),
    async retry() {
      const count = host.runs.length;
      host.runs.at(-1)?.end(failure());
      await host.started(count + 1);
    },
  };
}

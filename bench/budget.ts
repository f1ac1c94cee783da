/**
 * Measures how a daily budget holds a backlog in a real n8n. Each task has a side effect, makes one LLM request, and has
 * a second side effect. Once the whole backlog is held, the limit is raised and the workflow is published. Every missed
 * target is listed in `misses` and sets the exit code to 1.
 *
 * Arguments: --tasks 10000 --covered 100 (the tasks that the budget pays for) --workers 0 (0 for regular mode)
 * --tenants 0 (how many tenants the tasks are spread over) --json (print only the result)
 */
import { closeIdleRedisClients } from '../src/base/redis/client';
import { n8nVersion } from '../test/support/process/programs';
import { runMain } from '../test/support/process/runMain';
import { answered, Flow, readTask, startStage } from '../test/support/workflows/shapes';
import { editAndPublish } from '../test/support/workflows/shapes/publishedShape';
import { httpRequest } from '../test/support/workflows/shapes/steps';
import { startSwarmWorld } from '../test/support/n8n/swarmWorld';
import { until } from '../test/support/time/until';
import { machine, readOptions } from './shared/benchmark';

const {
  say,
  json: _json,
  ...options
} = readOptions({ tasks: 10_000, covered: 100, workers: 0, tenants: 0 });

const QUEUE = 'list';
const PREFETCH = 20;
const LIMIT_MS = 3_600_000;
/** The cost of each mock response. The request sets no maximum, so the budget may be exceeded by this much. */
const REQUEST_USD = 0.101;

async function main(): Promise<void> {
  const { tasks, covered, workers, tenants } = options;
  const mode = workers > 0 ? ({ mode: 'queue', workers } as const) : ({ mode: 'single' } as const);
  const world = await startSwarmWorld({ ...mode, headless: true });
  const stage = await startStage(world, QUEUE);
  try {
    const { plain, witness } = world;
    const { provider, models } = stage;
    const flow = new Flow(stage, '');
    flow.append(flow.node.effect('start', '{}'));
    httpRequest(flow);
    flow.append(flow.node.effect("{{ $('Trigger').first().json.task_id }}", '{}'));
    const limit = Number((covered * REQUEST_USD).toFixed(3));
    const form = {
      prefetch: PREFETCH,
      budget: { maxCostPerDay: limit },
      prices: { models: models.prices },
    };
    const id = await flow.publish(flow.node.trigger(QUEUE, form), {
      saveDataSuccessExecution: 'none',
    });
    const keys = Array.from({ length: tasks }, (_, at) => `row-${at}`);
    const sentAt = Date.now();
    await Promise.all(
      keys.map((task_id, at) =>
        plain.publish(QUEUE, {
          task_id,
          intent: 'read',
          ...(tenants > 0 && { tenant: `tenant-${at % tenants}` }),
        }),
      ),
    );
    const isHeld = async () =>
      (await readTask(world, QUEUE, keys.at(-1) ?? '')).waits_for === 'budget';
    await until('The last task is held', isHeld, LIMIT_MS);
    await plain.waitForDepth(QUEUE, 0, LIMIT_MS);
    const executions = () => witness.bodies('start').length;
    const held = {
      seconds: (Date.now() - sentAt) / 1000,
      limit_usd: limit,
      spent_usd: answered(provider).cost_usd,
      rejected_executions: executions() - provider.calls.length,
    };
    say(`Held: ${JSON.stringify(held)}`);

    const raisedAt = Date.now();
    await editAndPublish(world, id, 'Trigger', {
      budget: { maxCostPerDay: 2 * tasks * REQUEST_USD },
    });
    await witness.waitFor(({ distinct }) => distinct > tasks, LIMIT_MS);
    const seconds = (Date.now() - raisedAt) / 1000;
    for (const key of keys)
      await until(
        `${key} is done`,
        async () => (await readTask(world, QUEUE, key)).state === 'done',
      );
    const released = {
      seconds,
      finished_once: keys.filter((key) => witness.bodies(key).length === 1).length,
      requests: provider.calls.length,
      rejected_executions: executions() - tasks,
      dead_letters: (await plain.depth(`${QUEUE}.dead`)).ready,
    };
    const misses = [
      held.spent_usd > limit + REQUEST_USD && 'the spend exceeds the documented bound',
      Math.max(held.rejected_executions, released.rejected_executions) > PREFETCH &&
        'executions did not stop within one prefetch',
      released.dead_letters > 0 && 'tasks were dead-lettered',
      (released.finished_once < tasks || released.requests !== tasks) && 'a task ran twice',
    ].filter(Boolean);
    const settings = { n8n: n8nVersion(), ...options, prefetch: PREFETCH, ...machine() };
    console.log(JSON.stringify({ bench: 'budget', settings, held, released, misses }));
    if (misses.length > 0) process.exitCode = 1;
  } finally {
    await Promise.all([closeIdleRedisClients(), stage.provider.stop()]);
    await world.stop();
  }
}

runMain(main);

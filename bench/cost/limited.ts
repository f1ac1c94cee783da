import { deadQueueOf } from '../../src/base/domain/names';
import { brokerSchema } from '../../src/base/domain/settings';
import { replay } from '../../src/engine/deadLetters/replay';
import { withPublisher } from '../../src/base/rabbitmq/publisher';
import { withRedis, type WithRedis } from '../../src/base/redis/client';
import { MODEL_LINKS } from '../../test/support/workflows/agentWorld';
import { draft, inTurn, publish } from '../../test/support/nodes/workflowNodes';
import { rounded } from '../shared/benchmark';
import { billOf, type CostWorld } from './world';

/** OpenAI's published prices, in dollars per million tokens. */
const MODEL = { name: 'gpt-5', input: 1.25, output: 10 };
const LIMIT_USD = 1;
/** Returns the number of output tokens for a task, between 3,000 and 4,000. */
const outputOf = (task = '') => 3000 + ((Number(task.split('-').at(-1)) * 619) % 1001);

/**
 * Sends a burst of tasks whose total cost exceeds the daily budget, then raises the budget and replays the dead
 * letters.
 */
export async function limited(world: CostWorld, tasks: number, say: (text: string) => void) {
  const { n8n, node, provider, plain, broker, redis } = world;
  const queue = 'limited';
  const since = provider.calls.length;
  provider.configure({
    usage: ({ taskId }, { input }) => ({ input, output: outputOf(taskId) }),
  });
  const model = node.model(world.openAi);
  const made = (maxCostPerDay: number) => {
    const nodes = [
      node.trigger(queue, { prefetch: tasks }),
      { ...node.chain(), name: 'Root' },
      node.limitedModel('', { budget: { maxCostPerDay, ifUsedUp: 'dead_letter' } }),
      {
        ...model,
        parameters: { ...model.parameters, model: { __rl: true, mode: 'list', value: MODEL.name } },
      },
    ];
    return draft(queue, nodes, [...inTurn('Trigger', 'Root'), ...MODEL_LINKS]);
  };
  const { id } = await publish(n8n, made(LIMIT_USD));
  await world.send(queue, tasks);
  const dead = deadQueueOf(queue);
  const ends = await world.ends(queue, tasks);
  const refused = ends.filter(({ state }) => state === 'dead_lettered').length;
  await plain.waitForDepth(dead, refused);
  const spent = billOf(world.paid(since), MODEL);
  say(`${spent.toFixed(4)} dollars spent, ${refused} tasks dead-lettered`);

  await n8n.api.activate(await n8n.api.updateWorkflow(id, made(1000 * LIMIT_USD)));
  const settings = brokerSchema.parse({ hosts: [{ host: '127.0.0.1', port: broker.port }] });
  const open: WithRedis = (act) => withRedis(redis, act);
  const deadLetters = { broker: settings, queue: dead, withRedis: open };
  await withPublisher(settings, (publisher) => replay(deadLetters, publisher, open, {}));
  const done = await world.ends(queue, tasks, ['done']);
  return {
    spent_usd: rounded(spent, 4),
    over_budget_share: rounded(Math.max(0, spent / LIMIT_USD - 1), 4),
    dead_lettered: refused,
    done_after_replay: done.length,
  };
}

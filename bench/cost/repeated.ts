import { usageIn } from '../../src/base/domain/usage';
import {
  agentRoot,
  calculator,
  MODEL_LINKS,
  TOOL_LINK,
} from '../../test/support/workflows/agentWorld';
import { draft, inTurn, publish } from '../../test/support/nodes/workflowNodes';
import { rounded } from '../shared/benchmark';
import { failsOnce, LIMIT_MS, type CostWorld } from './world';

/** LLM requests per task: two that call the tool, and one for the final answer. */
export const CALLS_EACH = 3;

/** Measures the cost of agent tasks that are retried because a downstream node failed or their worker was killed. */
export async function repeated(
  world: CostWorld,
  tasks: number,
  reuseAnswers: boolean,
  say: (text: string) => void,
) {
  const { n8n, node, witness, provider } = world;
  const queue = 'repeated';
  const text = '=task_id: {{ $json.task_id }}. Add two and two, and then two.';
  const nodes = [
    node.trigger(queue, { prefetch: 40, retryFrom: 'trigger' }),
    agentRoot(undefined, { text }),
    calculator(),
    node.limitedModel('', { reuseAnswers }),
    node.model(world.openAi),
    node.effect("{{ $('Trigger').item.json.task_id }}"),
  ];
  const links = [...inTurn('Trigger', 'Root', 'Effect'), TOOL_LINK, ...MODEL_LINKS];
  await publish(n8n, draft(queue, nodes, links));
  await world.send(queue, tasks);

  await provider.waitFor(({ length }) => length >= (tasks * CALLS_EACH) / 2, LIMIT_MS);
  const running = () => provider.calls.filter(({ status }) => status === undefined).length;
  const before = running();
  await n8n.kill('worker1');
  say(`killed a worker after ${witness.distinct} tasks, while ${before} calls ran`);
  await n8n.restart('worker1');
  await witness.waitFor(({ distinct }) => distinct === tasks, LIMIT_MS);
  const ends = await world.ends(queue, tasks);

  const paid = world.paid().length;
  const used = ends.map((one) => usageIn(one));
  // Count the requests that have an exact price. Estimates are excluded: they are for requests that got no response
  // because the benchmark killed their worker.
  const priced = used.reduce(
    (sum, one) => sum + (one ? one.calls - one.unpriced - one.estimated : 0),
    0,
  );
  const effects = [...witness.counts()].map(([task, count]) => count - (failsOnce(task) ? 1 : 0));
  return {
    paid_vs_needed: rounded(paid / (tasks * CALLS_EACH), 3),
    priced: rounded(priced / paid, 3),
    in_flight: provider.calls.filter(({ status }) => status === 'aborted').length,
    booked_as_estimates: used.reduce((sum, one) => sum + (one?.estimated ?? 0), 0),
    done: ends.filter(({ state }) => state === 'done').length,
    done_twice: effects.filter((count) => count > 1).length,
  };
}

import { reportUsageIn } from '../../../../src/base/domain/usage';
import { until } from '../../../support/time/until';
import {
  draft,
  inTurn,
  type Link,
  type NodeDraft,
  publish,
} from '../../../support/nodes/workflowNodes';
import { type AgentWorld, aiNode } from '../../../support/workflows/agentWorld';

interface More {
  readonly trigger?: object;
  /** Nodes outside the main path. */
  readonly others?: NodeDraft[];
  readonly links?: Link[];
}

/** Returns functions that build and run workflows with paid requests and Report Usage. */
export function reportingWorkflows(world: AgentWorld) {
  const openAi = (name: string, parameters: object) =>
    aiNode(name, 'openAi', 1.8, parameters, { openAiApi: world.openAi });
  const image = () => openAi('Image', { resource: 'image', model: 'dall-e-3', prompt: 'A cat' });
  /** Builds an OpenAI node whose text request costs $0.00225. */
  const text = () =>
    openAi('Text', {
      modelId: { __rl: true, mode: 'id', value: 'gpt-5-mini' },
      messages: { values: [{ content: 'Hello' }] },
    });
  const report = (parameters: object = { cost: '0.04' }, name = 'Report') =>
    world.node.task(name, 'reportUsage', { resource: 'rateLimit', ...parameters });

  /** Publishes a workflow that runs the nodes in sequence for each task of the queue. */
  function publishWorker(queue: string, nodes: NodeDraft[], more: More = {}) {
    const { others = [], links = [] } = more;
    const options = { initialBackoffSeconds: 0.05 };
    const path = [world.node.trigger(queue, { options, ...more.trigger }), ...nodes];
    const main = inTurn(...path.map(({ name }) => name));
    return publish(world.n8n, draft(queue, [...path, ...others], [...main, ...links]));
  }

  /**
   * Sends a task, and waits for its end.
   *
   * @returns the outcome, request count, cost in USD and unpriced request count, followed by the names of unmetered nodes
   */
  async function runTask(queue: string, id = 't') {
    await world.plain.publish(queue, { task_id: id, intent: 'work' });
    const task = await until(`the end of the task in "${queue}"`, async () => {
      const key = (await world.keys.tasks()).find((one) => one.endsWith(`|${queue}}:task:${id}`));
      const found = key ? await world.keys.hash(key) : {};
      return ['done', 'dead_lettered'].includes(found.state ?? '') && found;
    });
    const usage = reportUsageIn(task);
    const { calls, cost_usd: cost, unpriced_calls: unpriced = 0 } = usage ?? {};
    return [task.reason ?? task.state, calls, cost, unpriced, ...(usage?.unmetered_nodes ?? [])];
  }

  async function run(queue: string, nodes: NodeDraft[], more?: More) {
    await publishWorker(queue, nodes, more);
    return await runTask(queue);
  }

  return { image, text, report, publishWorker, runTask, run };
}

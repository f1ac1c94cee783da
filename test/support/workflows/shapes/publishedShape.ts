import { getTask, queueIdOfQueue, withRedis } from '../../../../src';
import type { TaskReport } from '../../../../src/engine/tasks/lookup/getTask';
import type { CredentialReference, WorkflowDraft } from '../../n8n/n8nRecords';
import { atVersion } from '../../nodes/nodeParameters';
import { startProvider, type Call, type Provider, type ProviderOptions } from '../../llm/provider';
import type { SwarmWorld } from '../../n8n/swarmWorld';
import { untilWithBackoff } from '../../time/until';
import type { WitnessOptions } from '../../mocks/witness';
import { Flow, type CredentialType, type Stage } from './flow';
import { MockModels, PROVIDER_OPTIONS } from './mockModels';
import type { Shape } from './shapes';
import { resumeKey } from './steps';

const BROWSER = 'Mozilla/5.0 (X11; Linux x86_64; rv:140.0) Gecko/20100101 Firefox/140.0';
const FAILS_ONCE = 'fails-once';

/**
 * Options for the mock side-effect server (the witness). It fails the first request of each `failsOnce` task, to force
 * a retry.
 */
export const SHAPE_WITNESS: WitnessOptions = {
  answer: (key, count) => (key.endsWith(FAILS_ONCE) && count === 1 ? 500 : 200),
};

/** The final state of one task, with its observed requests and side effects. */
export interface TaskRun {
  readonly task: TaskReport;
  /** The task's LLM requests, from the mock provider's log. */
  readonly calls: readonly Call[];
  /** How many times the side-effect node at the end of the workflow ran. */
  readonly effects: number;
}

export interface TaskOptions {
  /** Max Cost per Task, in dollars. */
  readonly budget?: number;
  /** Makes the workflow's last node fail on the first attempt, so that the task is retried. */
  readonly failsOnce?: boolean;
  /** Runs before the first resume. */
  readonly whileWaiting?: (() => Promise<unknown>) | undefined;
}

export interface PublishedShape {
  readonly workflowId: string;
  readonly provider: Provider;
  /**
   * Runs a task to completion. Run only one task at a time, because LLM requests are attributed to tasks by arrival
   * time.
   */
  run(options?: TaskOptions): Promise<TaskRun>;
}

/**
 * Starts a dedicated mock provider for one test workflow, and creates n8n credentials for it on demand. The caller must
 * stop the provider.
 */
export async function startStage(
  world: SwarmWorld,
  name: string,
  options: Partial<ProviderOptions> = {},
): Promise<Stage & { readonly provider: Provider }> {
  const provider = await startProvider({ ...PROVIDER_OPTIONS, ...options });
  const { url } = provider;
  const { origin } = new URL(url);
  const addresses: Record<CredentialType, object> = {
    openAiApi: { url },
    openRouterApi: { url },
    anthropicApi: { url: origin },
    googlePalmApi: { host: origin },
    // Telegram's path becomes the query, which the witness ignores.
    telegramApi: { baseUrl: `${world.witness.url}/effects/${resumeKey(name)}?` },
  };
  const created = new Map<CredentialType, Promise<CredentialReference>>();
  const create = async (type: CredentialType): Promise<CredentialReference> => {
    // Put the test's Redis key prefix in the credential name. On a shared n8n, cleanup uses it to find this test's
    // workflows.
    const label = `${name} ${type} ${world.keys.prefix}`;
    const data = { apiKey: name, ...addresses[type] };
    const { id } = await world.n8n.api.createCredential({ name: label, type, data });
    return { id, name: label };
  };
  const credential: Stage['credential'] = (type) => {
    const reference = created.get(type) ?? create(type);
    created.set(type, reference);
    return reference;
  };
  const models = new MockModels(provider, `mock-${name.toLowerCase()}`);
  return { world, name, url, models, provider, credential };
}

/**
 * Publishes a test workflow: the trigger, then the AI nodes under test, then a node that records a side effect.
 *
 * @param parameters additional trigger fields
 * @throws NotAvailable if the n8n under test lacks one of the nodes
 */
export async function publishShape(
  stage: Stage & { readonly provider: Provider },
  shape: Shape,
  parameters: object = {},
): Promise<PublishedShape> {
  const { world, name: queue, provider, models } = stage;
  const flow = new Flow(stage, "={{ $('Trigger').first().json.data.text }}");
  await shape.build(flow);
  flow.append(flow.node.effect(`${queue}-{{ $('Trigger').first().json.task_id }}`, '{}'));
  const trigger = flow.node.trigger(queue, {
    // Allow three attempts, although only two are used. A task's last allowed attempt bypasses the response cache,
    // and the retry must use the cache.
    initialBackoffSeconds: 0.2,
    maxAttempts: 3,
    retryFrom: 'trigger',
    budget: { maxCostPerTask: '={{ $json.data.budget }}' },
    prices: { models: models.prices },
    ...parameters,
  });
  const workflowId = await flow.publish(atVersion(trigger, shape.version ?? trigger.typeVersion));
  let tasks = 0;
  return {
    workflowId,
    provider,
    async run({ budget = null, failsOnce = false, whileWaiting } = {}) {
      const key = `task-${(tasks += 1)}${failsOnce ? `-${FAILS_ONCE}` : ''}`;
      const first = provider.calls.length;
      const data = { text: 'The invoice for March is late.', budget };
      await world.plain.publish(queue, { task_id: key, intent: 'read', data });
      await endOfTask(world, queue, key, whileWaiting);
      // Also wait for the execution, which can keep running and sending requests after its task is dead-lettered.
      const hasEnded = async () => {
        const { results } = await world.n8n.api.rest<{ results: { status: string }[] }>(
          'GET',
          `/executions?filter=${encodeURIComponent(JSON.stringify({ workflowId }))}`,
        );
        return results.every(({ status }) => !['new', 'running', 'waiting'].includes(status));
      };
      await untilWithBackoff(`The executions of ${queue}`, hasEnded);
      return {
        task: await readTask(world, queue, key),
        calls: provider.calls.slice(first),
        effects: world.witness.bodies(`${queue}-${key}`).length,
      };
    },
  };
}

/** Replaces some parameters of one node, and publishes the workflow again. */
export async function editAndPublish(
  { n8n: { api } }: SwarmWorld,
  id: string,
  name: string,
  parameters: object,
): Promise<void> {
  const { nodes, connections } = await api.rest<WorkflowDraft>('GET', `/workflows/${id}`);
  for (const node of nodes) if (node.name === name) Object.assign(node.parameters, parameters);
  await api.activate(await api.updateWorkflow(id, { nodes, connections }));
}

export function readTask({ redis }: SwarmWorld, queue: string, key: string): Promise<TaskReport> {
  return withRedis(redis, async (client) =>
    getTask(client, { queueId: await queueIdOfQueue(client, queue), key }),
  );
}

/** Waits until the task is done or dead-lettered, resuming its execution whenever it is suspended. */
export async function endOfTask(
  world: SwarmWorld,
  queue: string,
  key: string,
  whileWaiting?: TaskOptions['whileWaiting'],
): Promise<void> {
  const resumed = new Set<string>();
  const hasEnded = async () => {
    const { state } = await readTask(world, queue, key);
    const sent = world.witness.bodies(resumeKey(queue)).at(-1);
    if (state === 'waiting' && sent && !resumed.has(sent)) {
      await whileWaiting?.();
      whileWaiting = undefined;
      // n8n rejects the resume request until it has saved the execution, so try again on the next poll if it fails.
      const [url = ''] = /http[^"]*webhook-waiting[^"]*/.exec(sent) ?? [];
      // n8n ignores an approval that seems to come from a bot.
      const { ok } = await fetch(url, { headers: { 'user-agent': BROWSER } });
      if (ok) resumed.add(sent);
    }
    return state === 'done' || state === 'dead_lettered';
  };
  await untilWithBackoff(`The end of ${key} in ${queue}`, hasEnded);
}

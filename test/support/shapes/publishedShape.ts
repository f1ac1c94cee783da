import { getTask, queueIdOfQueue, withRedis } from '../../../src';
import type { TaskReport } from '../../../src/tasks/getTask';
import type { CredentialReference } from '../n8nRecords';
import { startProvider, type Call, type Provider, type ProviderOptions } from '../provider';
import type { SwarmWorld } from '../swarmWorld';
import { until } from '../until';
import type { WitnessOptions } from '../witness';
import { Flow, type CredentialType, type Stage } from './flow';
import { MockModels, PROVIDER_OPTIONS } from './mockModels';
import type { Shape } from './shapes';
import { resumeKey } from './steps';

const PATIENCE_MS = 180_000;
const FAILS_ONCE = 'fails-once';

/** The witness of a world that runs shapes. */
export const SHAPE_WITNESS: WitnessOptions = {
  answer: (key, count) => (key.endsWith(FAILS_ONCE) && count === 1 ? 500 : 200),
};

/** What became of one task. */
export interface TaskRun {
  readonly task: TaskReport;
  /** Its requests, as the provider recorded them. */
  readonly calls: readonly Call[];
  /** How often the node after the shape ran. */
  readonly effects: number;
}

export interface TaskOptions {
  /** Max Cost per Task, in dollars. */
  readonly budget?: number;
  /** The node after the shape fails in the first attempt. */
  readonly failsOnce?: boolean;
}

export interface PublishedShape {
  readonly provider: Provider;
  /** Runs a task to its end. Only one may run at a time, because requests are attributed by when they arrive. */
  run(options?: TaskOptions): Promise<TaskRun>;
}

/** A provider of its own, with credentials that are created on demand. The caller stops the provider. */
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
  };
  const created = new Map<CredentialType, Promise<CredentialReference>>();
  const create = async (type: CredentialType): Promise<CredentialReference> => {
    // A shared world finds its workflows by this prefix.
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
 * Publishes a shape behind the trigger, followed by a side effect.
 *
 * @param parameters further fields of the trigger
 * @throws NotAvailable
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
  const workflowId = await flow.publish(
    flow.node.trigger(queue, {
      // The last attempt reuses no responses, so the retry must not be the last.
      initialBackoffSeconds: 0.2,
      maxAttempts: 3,
      budget: { maxCostPerTask: '={{ $json.data.budget }}' },
      prices: { models: models.prices },
      ...parameters,
    }),
  );
  let tasks = 0;
  return {
    provider,
    async run({ budget = null, failsOnce = false } = {}) {
      const key = `task-${(tasks += 1)}${failsOnce ? `-${FAILS_ONCE}` : ''}`;
      const first = provider.calls.length;
      const data = { text: 'The invoice for March is late.', budget };
      await world.plain.publish(queue, { task_id: key, intent: 'read', data });
      await endOfTask(world, queue, key);
      // A task can be dead-lettered while its execution still runs, and sends further requests.
      const running = () => world.n8n.api.executions({ workflowId, status: 'running' });
      await until(`The executions of ${queue}`, async () => (await running()).length === 0);
      return {
        task: await readTask(world, queue, key),
        calls: provider.calls.slice(first),
        effects: world.witness.bodies(`${queue}-${key}`).length,
      };
    },
  };
}

export function readTask({ redis }: SwarmWorld, queue: string, key: string): Promise<TaskReport> {
  return withRedis(redis, async (client) =>
    getTask(client, { queueId: await queueIdOfQueue(client, queue), key }),
  );
}

/** Resumes the execution of the task whenever it is suspended. */
async function endOfTask(world: SwarmWorld, queue: string, key: string): Promise<void> {
  const resumed = new Set<string>();
  const hasEnded = async () => {
    const { state } = await readTask(world, queue, key);
    const sent = world.witness.bodies(resumeKey(queue)).at(-1);
    if (state === 'waiting' && sent && !resumed.has(sent)) {
      // A worker does not know the address of the main process, and puts n8n's default port into the URL.
      const { pathname, search } = new URL((JSON.parse(sent) as { url: string }).url);
      // n8n refuses the call until it has saved the execution.
      const { ok } = await fetch(`${world.n8n.url}${pathname}${search}`);
      if (ok) resumed.add(sent);
    }
    return state === 'done' || state === 'dead_lettered';
  };
  await until(`The end of ${key} in ${queue}`, hasEnded, PATIENCE_MS);
}

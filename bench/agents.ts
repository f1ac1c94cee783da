/**
 * Measures how many agent tasks one real n8n can process (single mode, SQLite). The benchmark alternates between two
 * workflows with the same agent:
 *
 * - The `agent-batches` example, which applies a rate limit and reports task outcomes.
 * - A workflow with n8n's built-in RabbitMQ Trigger, which runs one execution per message.
 *
 * Both use quorum queues and the same prefetch. The mock model takes 0.5 to 1.5 s, and fails once for 5 % of the tasks.
 *
 * Results:
 *
 * - rates: tasks answered per second, from the first delivery until 95 % are answered
 * - cpu_ms: n8n's CPU time per task
 * - calls_twice: how often the example repeated an LLM request although the task already had a response
 *
 * Arguments: --tasks 1500 (for the example; the built-in trigger gets a fifth) --rounds 1 --json (print only the
 * result)
 */
import { loadavg } from 'node:os';

import { byName, personalise, readExample } from '../scripts/demo/workflows';
import { builtInTrigger, createBuiltInCredential } from '../test/support/nodes/builtInTrigger';
import { median } from '../test/support/time/median';
import type { WorkflowDraft } from '../test/support/n8n/n8nRecords';
import { startOwning } from '../test/support/process/owned';
import { n8nVersion } from '../test/support/process/programs';
import { startProvider, type Call, type Provider } from '../test/support/llm/provider';
import { runMain } from '../test/support/process/runMain';
import { startSwarmWorld, type OwnSwarmWorld } from '../test/support/n8n/swarmWorld';
import { until } from '../test/support/time/until';
import { draft, inTurn, type NodeDraft } from '../test/support/nodes/workflowNodes';
import { cpuMsOf } from '../test/support/process/childProcess';
import { declareThroughTrigger } from './host/throughput';
import { machine, readOptions, rounded } from './shared/benchmark';

const { tasks, rounds, say } = readOptions({ tasks: 1500, rounds: 1 });
const FAILING = 0.05;
const LATENCY_MS = 1000;
const PREFETCH = 200;
/** Timeout for one measurement of a variant, in ms. */
const LIMIT_MS = 120_000;
const TASKS = { builtin: Math.ceil(tasks / 5), batch25: tasks };
type Variant = keyof typeof TASKS;

type BenchWorld = OwnSwarmWorld & { readonly provider: Provider };

function startWorld(): Promise<BenchWorld> {
  return startOwning(async ({ own, stop }) => {
    const faults = [{ kind: 'status', status: 500, share: FAILING, times: 1 } as const];
    const provider = await own(startProvider({ latencyMs: LATENCY_MS, jitter: 0.5, faults }));
    return { ...(await own(startSwarmWorld({ mode: 'single' }))), provider, stop };
  });
}

/**
 * Builds the workflow to measure. Depending on `variant`, this is either the example `agent-batches.json`, or the same
 * agent and model started by n8n's built-in trigger. The model node's own retries are disabled.
 */
async function workflowOf(
  world: BenchWorld,
  variant: Variant,
  queue: string,
): Promise<WorkflowDraft> {
  const { n8n, credentials, provider, broker } = world;
  const data = { apiKey: 'any', url: provider.url };
  const openAiApi = await n8n.api.createCredential({ name: queue, type: 'openAiApi', data });
  const example = personalise(
    await readExample('agent-batches.json'),
    { ...credentials, openAiApi },
    {
      Messages: { queue: byName(queue), prefetch: PREFETCH },
      'OpenAI Chat Model': { options: { maxRetries: 0 } },
    },
  );
  if (variant === 'batch25') return example;
  const rabbitmq = await createBuiltInCredential(n8n.api, broker.port);
  const trigger = builtInTrigger(rabbitmq, queue, {
    acknowledge: 'executionFinishesSuccessfully',
    jsonParseBody: true,
    onlyContent: true,
    parallelMessages: PREFETCH,
  });
  const [agent, model] = ['Classify', 'OpenAI Chat Model'].map((name) =>
    example.nodes.find((node) => node.name === name),
  ) as NodeDraft[] as [NodeDraft, NodeDraft];
  const links = [
    ...inTurn(trigger.name, agent.name),
    { from: model.name, to: agent.name, as: 'ai_languageModel' as const },
  ];
  // The built-in trigger outputs the whole message.
  const text = (agent.parameters.text as string)
    .replace('$json.swarm.task_id', '$json.task_id')
    .replace('$json.text', '$json.data.text');
  const parameters = { ...agent.parameters, text };
  return draft(queue, [trigger, { ...agent, parameters, onError: undefined }, model], links);
}

interface Turn {
  /** Tasks answered per second. */
  readonly rate: number;
  /** n8n's CPU time per task, in ms. */
  readonly cpuMs: number;
  /** Number of repeated LLM requests for tasks that already had a response. */
  readonly callsTwice: number;
}

async function turn(world: BenchWorld, variant: Variant, round: number): Promise<Turn> {
  const { n8n, plain, provider } = world;
  const queue = `${variant}-${round}`;
  const count = TASKS[variant];
  await declareThroughTrigger(world, queue);
  await Promise.all(
    Array.from({ length: count }, (_, index) => {
      const data = { text: `I was charged twice for order ${index}.` };
      return plain.publish(queue, { task_id: `${queue}-${index}`, intent: 'classify', data });
    }),
  );
  const first = provider.calls.length;
  const cpuBefore = await cpuMsOf(n8n.pid('main'));
  const workflow = await n8n.api.createWorkflow(await workflowOf(world, variant, queue));
  const activated = n8n.api.activate(workflow);
  await until(`A task of ${queue}`, async () => (await plain.depth(queue)).ready < count);
  const began = Date.now();
  await activated;
  const answered = () => provider.calls.slice(first).filter(({ status }) => status === 200);
  const tasksOf = (calls: readonly Call[]) => new Set(calls.map(({ taskId }) => taskId)).size;
  await until(`The answers of ${queue}`, async () => tasksOf(answered()) === count, LIMIT_MS);
  // Also wait until all messages are acked. Until then, a task could still fail and repeat its LLM request, which must
  // be counted.
  await plain.waitForUnacked(queue, 0, LIMIT_MS);
  if (variant === 'batch25') {
    await until(`The ends of ${queue}`, async () => (await done(world, queue)) === count, LIMIT_MS);
  }
  const cpuMs = (await cpuMsOf(n8n.pid('main'))) - cpuBefore;
  await n8n.api.deactivate(workflow.id);
  const answers = answered();
  const times = answers.map(({ endedAt = 0 }) => endedAt).sort((one, other) => one - other);
  const most = Math.floor(count * (1 - FAILING));
  return {
    rate: (most * 1000) / ((times[most - 1] as number) - began),
    cpuMs: cpuMs / count,
    callsTwice: answers.length - tasksOf(answers),
  };
}

async function done({ keys }: BenchWorld, queue: string): Promise<number> {
  const found = (await keys.tasks()).filter((key) => key.includes(`|${queue}}`));
  const states = await Promise.all(found.map(async (key) => (await keys.hash(key)).state));
  return states.filter((state) => state === 'done').length;
}

async function main(): Promise<void> {
  const world = await startWorld();
  try {
    const turns: Record<Variant, Turn[]> = { builtin: [], batch25: [] };
    const load = [loadavg()[0]];
    for (let round = 0; round < rounds; round += 1) {
      for (const variant of ['builtin', 'batch25'] as const) {
        const took = await turn(world, variant, round);
        turns[variant].push(took);
        say(`round ${round + 1} ${variant}: ${JSON.stringify(took)}`);
      }
      load.push(loadavg()[0]);
    }
    const medians = (read: (took: Turn) => number) => {
      const of = (variant: Variant) => rounded(median(turns[variant].map(read)));
      return { builtin: of('builtin'), batch25: of('batch25') };
    };
    const rates = medians(({ rate }) => rate);
    const settings = {
      n8n: n8nVersion(),
      mode: 'single, SQLite',
      queue: 'quorum',
      prefetch: PREFETCH,
      latency_ms: LATENCY_MS,
      failing: FAILING,
      tasks: TASKS,
      rounds,
      ...machine(),
      load_average: load.map((one = 0) => rounded(one)),
    };
    const result = {
      bench: 'agents',
      settings,
      rates,
      ratios: { batch25_vs_builtin: rounded(rates.batch25 / rates.builtin, 2) },
      cpu_ms: medians(({ cpuMs }) => cpuMs),
      calls_twice: turns.batch25.reduce((sum, { callsTwice }) => sum + callsTwice, 0),
    };
    console.log(JSON.stringify(result));
  } finally {
    await world.stop();
  }
}

runMain(main);

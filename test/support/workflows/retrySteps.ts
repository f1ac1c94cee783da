import { atVersion } from '../nodes/nodeParameters';
import { NEWEST_VERSION } from '../nodes/nodeVersions';
import type { ProviderOptions } from '../llm/provider';
import { Flow, readTask, startStage } from './shapes';
import { core, type Part } from './shapes/flow';
import { editAndPublish, endOfTask } from './shapes/publishedShape';
import type { SharedMode } from '../n8n/sharedN8n';
import { eventually } from '../time/until';
import { MODE } from '../n8n/mode';
import { useSharedN8n } from '../n8n/useSharedN8n';
import { workflowActions } from './workflowActions';

export const TASK = "$('Trigger').first().json";
export const CONTINUES = { onError: 'continueRegularOutput' } as const;
export const HAS_ERROR_OUTPUT = { onError: 'continueErrorOutput' } as const;

/**
 * Builds a node with a side effect, which is counted under the node's name.
 *
 * @param statuses the HTTP statuses of its first requests. Later requests succeed.
 */
export function post(
  { node, effectScope }: Flow,
  name: string,
  statuses: (number | string)[] = [],
  body = '{}',
): Part {
  return { ...node.effect([effectScope, name, ...statuses].join('.'), body), name };
}

/** Appends a mail that succeeds, and a store whose first requests get `statuses`. */
export const mailAndStore =
  (...statuses: number[]) =>
  (made: Flow) => [made.append(post(made, 'Mail')), made.append(post(made, 'Store', statuses))];

export const toolOf = (part: Part): Part => ({ ...part, type: `${part.type}Tool` });

/** Appends Loop Over Items for `passes` equal items. `after` follows its Done output. */
export async function loop(
  flow: Flow,
  passes: number,
  body: () => unknown,
  after = post(flow, 'End'),
) {
  flow.append(
    core('List', 'set', 3.4, {
      mode: 'raw',
      jsonOutput: JSON.stringify({ row: Array(passes).fill('same') }),
    }),
  );
  flow.append(core('Split', 'splitOut', 1, { fieldToSplitOut: 'row' }));
  flow.append(core('Loop', 'splitInBatches', 3));
  flow.branch('Loop', 1, core('Pass', 'noOp', 1));
  await body();
  flow.connect({ to: 'Loop' });
  flow.branch('Loop', 0, after);
}

interface WorkerOptions {
  readonly trigger?: object;
  readonly version?: number;
  readonly settings?: object;
  readonly provider?: Partial<ProviderOptions>;
}

/**
 * Calls `useSharedN8n`, and returns steps for workers whose nodes fail on schedule.
 *
 * @param version the node version of the triggers, unless a worker has its own
 */
export function retrySteps(mode: SharedMode = MODE, version = NEWEST_VERSION) {
  const world = useSharedN8n({
    mode,
    witness: { answer: (key, count) => Number(key.split('.')[count + 1] ?? 200) },
  });

  async function worker(
    queue: string,
    build: (flow: Flow) => unknown,
    options: WorkerOptions = {},
  ) {
    const stage = await startStage(world, queue, options.provider);
    const { provider, models } = stage;
    world.onStop(() => provider.stop());
    const flow = new Flow(stage, `={{ ${TASK}.data.text }}`);
    await build(flow);
    const trigger = flow.node.trigger(queue, {
      ...{ initialBackoffSeconds: 0.1, backoffMultiplier: 1 },
      ...(models.prices.length > 0 && { prices: { models: models.prices } }),
      ...options.trigger,
    });
    const id = await flow.publish(atVersion(trigger, options.version ?? version), options.settings);
    const keys = (scope: string) =>
      [...world.witness.counts().keys()].filter((key) => key.startsWith(`${scope}.`));
    const bodies = (name: string, scope = queue) =>
      keys(scope)
        .filter((key) => key.split('.')[1] === name)
        .flatMap(world.witness.bodies);
    const send = (key = 'a', data = {}) =>
      world.send(queue, key, { data: { text: 'Book a table', ...data } });
    /** Waits for the end of a task. `starts` has the node or the reason with which each later attempt started. */
    const ended = async (key = 'a', scope = queue) => {
      await endOfTask(world, queue, key);
      const task = await readTask(world, queue, key);
      const names = keys(scope).map((one) => one.split('.')[1] ?? '');
      return {
        ...task,
        effects: Object.fromEntries(names.map((name) => [name, bodies(name, scope).length])),
        starts: task.history.flatMap(({ start }) =>
          start?.from === 'failed_node' ? start.node : (start?.reason ?? []),
        ),
        error: task.history.at(-1)?.error,
        paid: provider.calls.filter(({ status }) => status === 200).length,
      };
    };
    return {
      ...{ id, provider, bodies, send, ended },
      run: (key?: string, data?: object) => send(key, data).then(() => ended(key)),
      /** Sends a task, and publishes a higher Max Cost per Day once the budget holds it. */
      async runAcrossHold() {
        await send();
        const held = eventually(async () =>
          expect(await readTask(world, queue, 'a')).toMatchObject({ waits_for: 'budget' }),
        );
        const raise = () => editAndPublish(world, id, 'Trigger', { budget: { maxCostPerDay: 5 } });
        const [task] = await Promise.all([ended(), held.then(raise)]);
        return task;
      },
      /** Returns the hints of a node in the newest successful execution. */
      async hints(node: string) {
        const [last] = await world.n8n.api.recorded(1, { workflowId: id, status: 'success' });
        return last?.data?.resultData.runData[node]?.flatMap(({ hints = [] }) =>
          hints.map(({ message }) => message),
        );
      },
    };
  }
  const run = async (...given: Parameters<typeof worker>) => await (await worker(...given)).run();

  /**
   * Puts the cases of a table into one workflow, because publishing costs three times as much as a run. Each case is a
   * branch with its own count of side effects. Equal node names get a numeric suffix.
   *
   * @returns each case's name, with a function that runs its task
   */
  function branches<Name extends string>(
    queue: string,
    cases: Record<Name, (flow: Flow) => unknown>,
  ) {
    const names = Object.keys(cases) as Name[];
    const build = async (flow: Flow) => {
      const output = '={{ $json.data.branch }}';
      flow.append(
        core('Case', 'switch', 3.2, { mode: 'expression', numberOutputs: names.length, output }),
      );
      for (const [branch, name] of names.entries()) {
        flow.effectScope = `${queue}-${branch}`;
        flow.branch('Case', branch, core('Branch', 'noOp', 1));
        await cases[name](flow);
      }
    };
    let published: ReturnType<typeof worker> | undefined;
    const runBranch = async (branch: number) => {
      const { send, ended } = await (published ??= worker(queue, build));
      const key = `${queue}-${branch}`;
      await send(key, { branch });
      return await ended(key, key);
    };
    return names.map((name, branch) => [name, () => runBranch(branch)] as const);
  }

  return { ...workflowActions(world), world, node: world.node, worker, run, branches };
}

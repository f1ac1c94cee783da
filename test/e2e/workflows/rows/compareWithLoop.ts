import { ROWS } from '../../../support/n8n/swarmWorld';
import { useSharedN8n } from '../../../support/n8n/useSharedN8n';
import { draft, inTurn } from '../../../support/nodes/workflowNodes';
import { parallelNode, rowsNode, runInEditor } from '../../../support/workflows/editorRuns';
import { Flow, startStage } from '../../../support/workflows/shapes';
import { core } from '../../../support/workflows/shapes/flow';
import { LEADS, LOOP_BODIES, type LoopBody } from './loopBodies';

export type BodyName = keyof typeof LOOP_BODIES;

/** Defines a test for each body, which runs it behind Loop Over Items and behind the trigger. */
export function compareWithLoop(names: readonly BodyName[]): void {
  const world = useSharedN8n();

  /** Gives a body its own provider and mock service. The models have the same names on both sides. */
  async function startSide(name: string, side: string) {
    const requests: string[] = [];
    const stage = await startStage(world, name, {
      hold: (request) => Promise.resolve(void requests.push(JSON.stringify(request))),
    });
    world.onStop(() => stage.provider.stop());
    const flow = new Flow(stage, '');
    flow.effectScope = `${name}-${side}`;
    const observed = async (body: LoopBody) => ({
      requests: requests.sort(),
      writes: ['Log', 'Save'].map((node) =>
        world.witness.bodies(`${flow.effectScope}.${node}`).sort(),
      ),
      written: await body.written?.(flow),
    });
    return { flow, observed };
  }

  async function runLoop(name: string, body: LoopBody) {
    const { flow, observed } = await startSide(name, 'loop');
    flow.append(flow.node.start());
    flow.append(rowsNode(body.rows ?? LEADS));
    flow.append(core('Loop', 'splitInBatches', 3, { batchSize: body.batchSize ?? 1 }));
    flow.branch('Loop', 1, core('Pass', 'noOp', 1));
    await body.build(flow, (from, output = 0) => flow.connect({ from, output, to: 'Loop' }));
    flow.connect({ to: 'Loop' });
    const { id } = await world.n8n.api.createWorkflow(await flow.draft());
    const { error, output } = await runInEditor(world.n8n, id);
    return { error, items: output('Loop'), ...(await observed(body)) };
  }

  async function runSwarm(name: string, body: LoopBody) {
    const { flow, observed } = await startSide(name, 'swarm');
    await body.build(flow, () => undefined);
    await flow.publish(flow.node.trigger(name, ROWS));
    await world.plain.waitForConsumers(name, 1);
    const parallel = parallelNode(world.credentials, name);
    const nodes = [flow.node.start(), rowsNode(body.rows ?? LEADS), parallel];
    const list = draft(`${name} list`, nodes, inTurn('Start', 'Rows', parallel.name));
    const { id } = await world.n8n.api.createWorkflow(list);
    const { error, output, hints } = await runInEditor(world.n8n, id);
    const findings = hints(parallel.name).filter((hint) => !/^\d+ done/.test(hint));
    return { error, items: output(parallel.name), findings, ...(await observed(body)) };
  }

  test.each(names)('%s sends, writes and outputs the same as behind a loop', async (title) => {
    const [name, body] = [`body-${names.indexOf(title)}`, LOOP_BODIES[title] as LoopBody];
    const [loop, swarm] = await Promise.all([runLoop(name, body), runSwarm(name, body)]);
    expect([loop.error, loop.items.length > 0, loop.requests.length > 0]).toEqual([
      undefined,
      true,
      true,
    ]);
    expect(swarm).toEqual({ ...loop, findings: [] });
  });
}

/** The bodies that the gate compares. */
export const MAIN_BODIES: readonly BodyName[] = [
  'columns that are named like task fields',
  'automatic column mapping',
  'Code for all items that returns them whole',
  'a Filter that drops a row',
  'a sub-workflow that accepts all data',
];

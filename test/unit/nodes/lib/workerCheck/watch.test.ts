import type { ITriggerFunctions } from 'n8n-workflow';

import { watchPublications } from '../../../../../nodes/lib/n8nInternals/instance/publication';
import { readWorkflow } from '../../../../../nodes/lib/n8nInternals/otherExecutions/subExecutions';
import { graphOf } from '../../../../../nodes/lib/n8nInternals/runData/nodeRuns';
import { WorkerWatch } from '../../../../../nodes/lib/workerCheck/watch';
import { ROWS } from '../../../../support/n8n/swarmWorld';
import { builtIn, draft, inTurn, nodesOf } from '../../../../support/nodes/workflowNodes';

jest.mock('../../../../../nodes/lib/n8nInternals/instance/publication');
jest.mock('../../../../../nodes/lib/n8nInternals/otherExecutions/subExecutions');
jest.mock('../../../../../nodes/lib/n8nInternals/runData/nodeRuns');

const node = nodesOf({ agentSwarmApi: { id: '1', name: 'Agent Swarm' } }, '');

function workerReading(code: string) {
  const use = builtIn('Use', 'set', 3.4, { mode: 'raw', jsonOutput: `={{ ${code} }}` });
  const graph = draft('Worker', [node.trigger('q', ROWS), use], inTurn('Trigger', 'Use'));
  return { ...graph, nodes: graph.nodes.map((one) => ({ ...one, id: one.name })) };
}

/** Starts to watch a worker that reads `$json.data.notes`. */
function start() {
  const wasPublished = jest.fn().mockResolvedValue(false);
  const warn = jest.fn();
  jest.mocked(watchPublications).mockReturnValue(wasPublished);
  jest.mocked(graphOf).mockReturnValue(workerReading('$json.data.notes'));
  const context = {
    logger: { warn },
    getNode: () => ({ id: 'Trigger' }),
    getWorkflow: () => ({ id: 'worker' }),
  };
  const watch = new WorkerWatch(context as unknown as ITriggerFunctions, 'q');
  return { watch, warn, publish: () => wasPublished.mockResolvedValueOnce(true) };
}

test('an unchanged worker is checked again only for a new field, and its mistake is logged once', async () => {
  const { watch, warn } = start();
  watch.observe([{ json: { notes: 'a' } }]);
  const first = await watch.findMistakes();
  expect(first).toMatchObject([{ remedy: 'Write $json.notes instead.' }]);
  watch.observe([{ json: { notes: 'b' } }]);
  expect(await watch.findMistakes()).toBe(first);
  watch.observe([{ json: { notes: 'c', company: 'Oak' } }]);
  expect(await watch.findMistakes()).toEqual(first);
  expect(warn).toHaveBeenCalledTimes(1);
});

test('a task with a new field withdraws the finding that it disproves', async () => {
  const { watch } = start();
  expect(await watch.findMistakes()).toHaveLength(1);
  watch.observe([{ json: { data: { notes: 'a' } } }]);
  expect(await watch.findMistakes()).toEqual([]);
});

test("a published repair is seen, also if n8n's database is unavailable at first", async () => {
  const { watch, publish } = start();
  const read = jest.mocked(readWorkflow);
  expect(await watch.findMistakes()).toHaveLength(1);
  publish();
  read.mockRejectedValueOnce(new Error('No database'));
  await expect(watch.findMistakes()).rejects.toThrow('No database');
  read.mockResolvedValueOnce({ ...workerReading('$json.notes'), id: 'worker', isPublished: true });
  expect(await watch.findMistakes()).toEqual([]);
});

import type { IDataObject } from 'n8n-workflow';

import type { TaskReport } from '../../../../src/engine/tasks/lookup/getTask';
import type { SharedN8nFixture } from '../../../support/n8n/useSharedN8n';
import { atVersion } from '../../../support/nodes/nodeParameters';
import { asReports } from '../../../support/nodes/nodeParameters';
import { NEWEST_VERSION } from '../../../support/nodes/nodeVersions';
import {
  builtIn,
  draft,
  inTurn,
  type Link,
  type NodeDraft,
  publish,
} from '../../../support/nodes/workflowNodes';
import { readTask } from '../../../support/workflows/shapes';

const UNSAVED = { saveDataSuccessExecution: 'none' } as const;

/** Replaces each item with the value of an expression. */
export const set = (name: string, expression: string): NodeDraft =>
  builtIn(name, 'set', 3.4, { mode: 'raw', jsonOutput: `={{ ${expression} }}` });

export const split = builtIn('Split', 'splitOut', 1, { fieldToSplitOut: 'data.list', options: {} });

interface Given {
  readonly trigger?: object;
  readonly version?: number;
  readonly links?: Link[];
  readonly settings?: object;
}

/** Returns functions that publish workers and parents, and read the results of their tasks. */
export function resultWorkflows(world: SharedN8nFixture) {
  /** Publishes a workflow that runs `nodes` for each task in `queue`, and returns the workflow ID. */
  async function worker(queue: string, nodes: NodeDraft[], given: Given = {}): Promise<string> {
    const { version: typeVersion = NEWEST_VERSION, settings = UNSAVED } = given;
    const all = [atVersion(world.node.trigger(queue, given.trigger), typeVersion), ...nodes];
    const links = given.links ?? inTurn(...all.map(({ name }) => name));
    return (await publish(world.n8n, draft(queue, all, links, settings))).id;
  }

  const send = (queue: string, id = 'a', data: object = {}) =>
    world.plain.publish(queue, { task_id: id, intent: 'work', data });

  /** Reads the task as soon as it reaches `state`, so that a test fails if the result is stored any later. */
  async function taskIn(queue: string, key = 'a', state = 'done'): Promise<TaskReport> {
    await world.tasks.named(`|${queue}}:task:${key}`, state);
    return await readTask(world, queue, key);
  }

  const parallel = (queue: string, more: object = {}): NodeDraft => ({
    name: 'Run in Parallel',
    type: 'n8n-nodes-agent-swarm.runInParallel',
    typeVersion: NEWEST_VERSION,
    parameters: asReports({ queue, ...more }),
    credentials: world.credentials,
  });

  /** Sends a parent task that passes `list` to Run in Parallel, and returns that node's output items. */
  async function swarm(queue: string, list: object[]): Promise<IDataObject[]> {
    const parent = `${queue}-parent`;
    const collect = builtIn('Collect', 'aggregate', 1, { aggregate: 'aggregateAllItemData' });
    const report = world.node.effect(parent, '={{ JSON.stringify($json.data) }}');
    await worker(parent, [split, parallel(queue), collect, report]);
    await send(parent, 'a', { list });
    await world.witness.waitFor(({ counts }) => counts().has(parent));
    return JSON.parse(world.witness.bodies(parent)[0] ?? '') as IDataObject[];
  }

  return { worker, send, taskIn, parallel, swarm };
}

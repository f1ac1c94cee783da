import type { IExecuteFunctions, INode } from 'n8n-workflow';

import { sha256 } from '../../../src/internal';
import { flowContextOf } from '../n8nInternals/otherExecutions/executionRecord';
import { graphOf } from '../n8nInternals/runData/nodeRuns';
import { workflowSettings } from '../n8nInternals/runningExecution/execution';
import { asTasks } from './taskRows';

/* An execution that a later attempt may continue stores digests of its workflow and its task, before a node can change them. */

const DIGESTS = 'agentSwarmDigests';

type Digests = Readonly<Record<'workflow' | 'content', string>>;

/** Stores the digests in the flow context. Call this in the trigger, whose input item is the task. */
export function storeDigests(context: IExecuteFunctions): void {
  const { nodes, connections } = graphOf(context);
  const workflow = [
    context.getWorkflow().id,
    workflowSettings(context).executionOrder,
    nodes.map(definitionOf),
    connections,
  ];
  const { swarm: _ofAttempt, ...content } = asTasks(context.getInputData())[0]?.json ?? {};
  const digests: Digests = {
    workflow: sha256(JSON.stringify(workflow)),
    content: sha256(JSON.stringify(content)),
  };
  Object.assign(flowContextOf(context) ?? {}, { [DIGESTS]: digests });
}

export const digestsIn = (flow: Readonly<Record<string, unknown>> = {}): Digests | undefined =>
  flow[DIGESTS] as Digests | undefined;

/**
 * Leaves out the budgets of this package's nodes, because publishing a higher limit is how a user releases held tasks.
 * Also ignores what the editor changes whenever it saves: the order of a node's properties, and its position.
 */
export function definitionOf({
  parameters,
  position: _position,
  rewireOutputLogTo: _ofRun,
  ...node
}: INode): unknown {
  const isOwn = /\.(?:agentSwarmTrigger|rateLimitedChatModel)$/.test(node.type);
  const settings = Object.entries(node).sort(([one], [other]) => (one < other ? -1 : 1));
  return [settings, isOwn ? { ...parameters, budget: undefined } : parameters];
}

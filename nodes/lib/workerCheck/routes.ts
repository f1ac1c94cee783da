import type { INode } from 'n8n-workflow';

import { isCode, kindOf, mentions, targetsOf } from '../executions/workflowGraph';
import type { WorkflowGraph } from '../n8nInternals/runData/nodeRuns';
import { effectOf } from '../steps/effects';

/* Follows the items of one output through a workflow. */

export interface Outlet {
  readonly node: string;
  readonly output: number;
}

const BRANCHING = ['if', 'switch', 'filter', 'removeDuplicates'];
const PASSES_ITEMS = [...BRANCHING, 'noOp', 'wait', 'limit', 'sort'];
const MAY_END_ITEMS = [
  ...BRANCHING,
  ...['merge', 'compareDatasets', 'splitOut', 'stopAndError', 'executeWorkflow'],
  ...['textClassifier', 'sentimentAnalysis', 'guardrails'],
];
const FILTERS_IN_CODE = /return ?\[ ?\]|\.filter\(|\.push\(|\.flatMap\(/;

/** Whether a node only chooses where its items go. Such a node may test for a field that does not exist. */
export const isBranching = (node: INode): boolean => BRANCHING.includes(kindOf(node));

/** Whether a node outputs its input items unchanged. A Wait node that a request resumes outputs that request. */
const passesItems = (node: INode): boolean =>
  node.disabled === true ||
  (PASSES_ITEMS.includes(kindOf(node)) &&
    !['webhook', 'form'].includes(node.parameters.resume as string));

/** Whether a node that succeeds always continues on its first output. A lookup may find nothing. */
function alwaysContinues(node: INode): boolean {
  if (node.disabled || node.alwaysOutputData) return true;
  if (isCode(node)) return !mentions(FILTERS_IN_CODE)(node);
  if (MAY_END_ITEMS.includes(kindOf(node))) return false;
  return kindOf(node) === 'httpRequest' || effectOf(node) !== 'read';
}

export const targetsAt = ({ connections }: WorkflowGraph, { node, output }: Outlet): string[] =>
  (connections[node]?.main?.[output] ?? []).map((target) => target.node);

/** Returns the enabled nodes in `roots`, with their sub-nodes at any depth. */
export function withSubNodes(
  workflow: WorkflowGraph,
  roots: ReadonlySet<string>,
  accepts: (subNode: INode) => boolean = () => true,
): INode[] {
  const enabled = workflow.nodes.filter(({ disabled }) => !disabled);
  const found = new Set(enabled.filter(({ name }) => roots.has(name)));
  for (const parent of found) {
    for (const node of enabled) {
      if (targetsOf(workflow, node.name, false).includes(parent.name) && accepts(node))
        found.add(node);
    }
  }
  return [...found];
}

export const isToolIn = ({ connections }: WorkflowGraph, { name }: INode): boolean =>
  connections[name]?.ai_tool?.some((targets) => targets?.length) ?? false;

/** Returns the nodes that every item from `start` reaches, unless a node fails. An agent may never call a tool. */
export function certainNodes(workflow: WorkflowGraph, start: Outlet): Set<INode> {
  const names = new Set(targetsAt(workflow, start));
  for (const name of names) {
    const node = workflow.nodes.find((each) => each.name === name);
    if (!node || !alwaysContinues(node)) continue;
    // The first output of Loop Over Items is Done. Its body runs too.
    const next =
      kindOf(node) === 'splitInBatches'
        ? targetsOf(workflow, name, true)
        : targetsAt(workflow, { node: name, output: 0 });
    for (const target of next) names.add(target);
  }
  return new Set(withSubNodes(workflow, names, (node) => !isToolIn(workflow, node)));
}

/**
 * Returns the nodes in which `$json` is always an unchanged item from `start`.
 *
 * @param running the nodes that can run in the same execution
 */
export function receiversOf(
  workflow: WorkflowGraph,
  start: Outlet,
  running: ReadonlySet<string>,
): Set<INode> {
  const inputs = [...running].flatMap((node) =>
    (workflow.connections[node]?.main ?? []).flatMap((targets, output) =>
      (targets ?? []).map(({ node: target }) => ({ node, output, target })),
    ),
  );
  const [receivers, carriers] = [new Set<string>(), new Set<string>()];
  const carries = ({ node, output }: Outlet) =>
    carriers.has(node) || (node === start.node && output === start.output);
  for (let before = -1; before < receivers.size;) {
    before = receivers.size;
    for (const node of workflow.nodes) {
      const own = inputs.filter(({ target }) => target === node.name);
      if (own.length === 0 || !own.every(carries)) continue;
      receivers.add(node.name);
      if (passesItems(node)) carriers.add(node.name);
    }
  }
  // A sub-node that several agents share may get other items too.
  const hasOneInput = (node: INode) => targetsOf(workflow, node.name, false).length === 1;
  return new Set(withSubNodes(workflow, receivers, hasOneInput));
}

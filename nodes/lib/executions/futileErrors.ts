import type { IExecuteFunctions, INode } from 'n8n-workflow';

import { type Fields, fieldsIn, type RunError, UNHANDLED_FAILURES } from '../../../src/internal';
import { wordingsOf } from '../n8nInternals/access/n8nTexts';
import {
  type ExecutionRecord,
  flowContextOf,
} from '../n8nInternals/otherExecutions/executionRecord';
import { flowIn, graphOf, itemsIn } from '../n8nInternals/runData/nodeRuns';
import { nodeOf } from '../n8nInternals/runningExecution/workflowNodes';
import { kindOf, nodesAfter, runsWith } from './workflowGraph';

/* The errors that recur in every attempt until the workflow is changed. Most come from a trigger that was replaced. */

/** Where a node is in the workflow of a task. A sub-node has the position of the node that it is attached to. */
interface NodePosition {
  /** Whether the node receives the trigger's item, and that item is known to lack a field. */
  lacks(field: string): boolean;
  /** Whether the node comes after a node of one of these kinds. */
  follows(...kinds: string[]): boolean;
}

interface FutileError {
  readonly texts: readonly Parameters<typeof wordingsOf>[0][];
  /** States the problem too, because it replaces n8n's message, whose advice does not fit a task. */
  readonly remedy: string;
  /** Whether a node is certain to fail in this way. */
  isCertain?(node: INode, position: NodePosition): boolean;
}

const NO_FILE =
  "The node needs a file, but its input item has none in that field. Correct the node's input field, or turn on Options > Include Files in the node that sends the tasks. A node before this one may also have dropped the file.";

const FUTILE_ERRORS: readonly FutileError[] = [
  {
    texts: ['maxIterations', 'agentStopped'],
    remedy:
      'Max iterations reached. Raise Options > Max Iterations in the agent, or change its prompt or tools so that it finishes sooner.',
  },
  {
    texts: ['noWebhook'],
    remedy:
      "No Webhook node found: a task has no request to respond to. Remove Respond to Webhook. The output of the last node is the task's result.",
    isCertain: (node, { follows }) =>
      kindOf(node) === 'respondToWebhook' &&
      // eslint-disable-next-line no-restricted-properties -- Respond to Webhook is a node of n8n.
      node.typeVersion > 1 &&
      !follows('webhook', 'formTrigger', 'chatTrigger', 'wait'),
  },
  {
    texts: ['noFormTrigger'],
    remedy:
      'The Form node needs a Form Trigger. Remove it, or ask for input with a Wait node that resumes On Form Submitted.',
    isCertain: (node, { follows }) => kindOf(node) === 'form' && !follows('formTrigger'),
  },
  {
    texts: ['noChatTrigger'],
    remedy:
      "The Chat node needs a Chat Trigger. Remove it, or send the reply with your messenger's node.",
    isCertain: (node, { follows }) => kindOf(node) === 'chat' && !follows('chatTrigger'),
  },
  {
    texts: ['noSession'],
    remedy:
      "No session ID found: the item has no field sessionId. In the memory, set Session ID to Define Below, with the field that identifies the chat. If the trigger's Output is Task With Data, that is a field such as {{ $json.data.sessionId }}.",
    isCertain: ({ parameters }, { lacks }) =>
      parameters.sessionIdType === 'fromInput' && lacks('sessionId'),
  },
  {
    texts: ['noPrompt'],
    remedy:
      "No prompt specified: the item has no field chatInput. Set Source for Prompt to Define Below, with the field that has the prompt. If the trigger's Output is Task With Data, that is a field such as {{ $json.data.chatInput }}.",
    isCertain: ({ parameters }, { lacks }) =>
      parameters.promptType === 'auto' && lacks('chatInput'),
  },
  {
    texts: ['noNode'],
    remedy: 'An expression reads a node that does not exist. Correct the name of that node.',
  },
  { texts: ['noFile'], remedy: NO_FILE },
];

/** Returns what to change in the workflow, if no retry can fix the error with this message. */
export function remedyFor(message: string): string | undefined {
  // An error of Run in Parallel can quote a child's error, whose remedy does not apply to the parent.
  if (message.includes(UNHANDLED_FAILURES)) return undefined;
  return FUTILE_ERRORS.find(({ texts }) =>
    texts.flatMap(wordingsOf).some((text) => message.includes(text)),
  )?.remedy;
}

export const describeFutile = (node: string, remedy: string): string =>
  `"${node}" fails, and a retry cannot help. ${remedy}`;

/** Returns the remedy for an error that a node in this position is certain to raise. */
export const certainErrorOf = (node: INode, position: NodePosition): string | undefined =>
  FUTILE_ERRORS.find((error) => error.isCertain?.(node, position))?.remedy;

/** Returns the remedy for a reference to a node that the trigger does not reach. */
export const describeUnreached = (node: string, trigger: string): string =>
  `A worker can read only the nodes after its trigger. Read the item with $('${trigger}').item instead. If the value is not in the item, add it to Data in the node that sends the tasks, as in {{ { ...$json, name: $('${node}').item.json.name } }}.`;

const UNREACHED = 'agentSwarmUnreached';

interface Unreached {
  readonly trigger: string;
  readonly nodes: readonly string[];
}

/** Stores the names of the nodes that cannot run in this execution, which an execution's record does not show. */
export function storeUnreached(context: Pick<IExecuteFunctions, 'getNode'>): void {
  const [workflow, trigger] = [graphOf(context), nodeOf(context).name];
  const reached = nodesAfter(workflow, [trigger]);
  const nodes = workflow.nodes.flatMap((node) =>
    kindOf(node) === 'stickyNote' || runsWith(workflow, reached, node.name) ? [] : node.name,
  );
  if (nodes.length === 0) return;
  Object.assign(flowContextOf(context) ?? {}, {
    [UNREACHED]: { trigger, nodes } satisfies Unreached,
  });
}

/**
 * Decides what only the execution's record can tell: whether a node that has not run could ever run, and whether a
 * file is missing because its download has failed.
 *
 * @param layers the error and its causes
 */
export function remedyIn(
  record: ExecutionRecord,
  { remedy, message }: RunError,
  layers: readonly Fields[],
): string | undefined {
  if (remedy === NO_FILE)
    return itemsIn(record).some(({ json }) => json.error) ? undefined : remedy;
  const { trigger = '', nodes = [] } = (flowIn(record)[UNREACHED] as Unreached | undefined) ?? {};
  if (remedy !== undefined || message.includes(UNHANDLED_FAILURES)) return remedy;
  const causes = layers.map(({ context }) => fieldsIn(context).nodeCause);
  // A Code node keeps only the message.
  const isNamed = (node: string) =>
    wordingsOf('notExecuted').some((text) => message.includes(`'${node}' ${text}`));
  const node = nodes.find((name) => causes.includes(name) || isNamed(name));
  if (node === undefined) return undefined;
  return `"${node}" does not run in a task. ${describeUnreached(node, trigger)}`;
}

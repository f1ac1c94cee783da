import type { INode } from 'n8n-workflow';

import { UNHANDLED_FAILURES } from '../../../src/internal';
import { wordingsOf } from '../n8nInternals/access/n8nTexts';
import type { WorkflowGraph } from '../n8nInternals/runData/nodeRuns';
import { kindOf, nodesAfter, targetsOf } from './workflowGraph';

/* The errors that recur in every attempt until the workflow is changed. Most come from a trigger that was replaced. */

/** Where a node is in the workflow of a task. A sub-node has the position of the node that it is attached to. */
interface NodePosition {
  /** Whether the node receives the trigger's item. */
  readonly isFirst: boolean;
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
      "No session ID found: a task's fields are under data. In the memory, set Session ID to Define Below, with a key such as {{ $json.data.sessionId }}.",
    isCertain: ({ parameters }, { isFirst }) => isFirst && parameters.sessionIdType === 'fromInput',
  },
  {
    texts: ['noPrompt'],
    remedy:
      "No prompt specified: a task's fields are under data. Set Source for Prompt to Define Below, with a prompt such as {{ $json.data.chatInput }}.",
    isCertain: ({ parameters }, { isFirst }) => isFirst && parameters.promptType === 'auto',
  },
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

/** Describes each node that fails every task of `trigger` that reaches it. */
export function describeFutileNodes(workflow: WorkflowGraph, trigger: string): string[] {
  const first = targetsOf(workflow, trigger, true);
  const reached = nodesAfter(workflow, [trigger]);
  return workflow.nodes.flatMap((node) => {
    const [root = node.name] = targetsOf(workflow, node.name, false);
    if (node.disabled || !reached.has(root)) return [];
    const position: NodePosition = {
      isFirst: first.includes(root),
      follows(...kinds) {
        const starts = workflow.nodes.filter((one) => kinds.includes(kindOf(one)));
        return nodesAfter(
          workflow,
          starts.map(({ name }) => name),
        ).has(root);
      },
    };
    const found = FUTILE_ERRORS.find((error) => error.isCertain?.(node, position));
    return found ? describeFutile(node.name, found.remedy) : [];
  });
}

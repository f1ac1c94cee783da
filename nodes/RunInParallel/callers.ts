import { getChildNodes, type IDataObject, type INode } from 'n8n-workflow';

import { waitsForRequest } from '../lib/executions/workflowGraph';
import type { ChainLink } from '../lib/n8nInternals/otherExecutions/callChain';

/*
 * Detects callers that would get a wrong result if the execution were suspended. n8n treats a suspension like the end
 * of the execution: it responds to a pending HTTP request with the waiting node's input. It also resumes a calling
 * workflow only once, with the output of a single sub-workflow call. docs/reference/behaviour/swarms.md lists the
 * affected callers.
 */

/** A caller that needs the execution to run to its end without a suspension. */
export interface WaitingCaller {
  /** Describes the caller in error messages, phrased as the subject of a sentence. */
  readonly name: string;
  /** The workflow change that would make suspension safe, phrased as an imperative clause for error messages. */
  readonly remedy?: string;
}

export interface ExecutionFacts {
  /** The name of the node that started the top-level execution, if n8n exposes it. */
  readonly trigger?: string | undefined;
  /**
   * Whether this process is an n8n worker. When a worker suspends an execution, a request that is waiting for Respond
   * to Webhook gets an empty response (observed in n8n 2.40).
   */
  readonly isWorker: boolean;
}

/**
 * Returns the nearest caller that would get a wrong result if the execution were suspended, or undefined if suspending
 * is safe.
 *
 * @param chain the running execution and its callers, nearest first
 */
export function findWaitingCaller(
  chain: readonly ChainLink[],
  { trigger, isWorker }: ExecutionFacts,
): WaitingCaller | undefined {
  for (const [at, link] of chain.entries()) {
    const entry = lastResumedWait(link) ?? requestedTrigger(link, trigger);
    const losesResponse = (node: INode) => isWorker && !hasResponded(link, node, chain[at - 1]);
    const caller =
      (entry && requestTo(entry, losesResponse(entry), isWorker)) ??
      (link.mode === 'integrated'
        ? callerOfSubWorkflow(link, chain[at + 1])
        : BY_MODE[link.mode ?? '']);
    if (caller) return caller;
  }
  return undefined;
}

/**
 * Returns whether a chat, a form or an HTTP client still waits for a response, however the execution itself waits. A
 * calling workflow alone is no such caller: it can wait for hours.
 *
 * @param trigger see `ExecutionFacts`
 */
export function awaitsResponse(chain: readonly ChainLink[], trigger: string | undefined): boolean {
  return chain.some((link, at) => {
    const entry = lastResumedWait(link) ?? requestedTrigger(link, trigger);
    if (entry) return isUnanswered(link, entry, chain[at - 1]);
    // A caller without an execution record is an MCP Server Trigger.
    const hasUnknownCaller = link.mode === 'integrated' && !link.isDetached && !chain[at + 1];
    return link.mode === 'chat' || hasUnknownCaller;
  });
}

function isUnanswered(link: ChainLink, entry: INode, called: ChainLink | undefined): boolean {
  if (isType(entry, 'mcpTrigger')) return true;
  // These two get their responses in later messages or pages, after the request has ended.
  if (isType(entry, 'chatTrigger') && responseModeOf(entry) === 'responseNodes') return true;
  const isNextPage = (node: INode) => isType(node, 'form') && !link.ran.includes(node.name);
  if (isType(entry, 'formTrigger') && link.nodes.some(isNextPage)) return true;
  return requestTo(entry, !hasResponded(link, entry, called), false) !== undefined;
}

const BY_MODE: Readonly<Record<string, WaitingCaller | undefined>> = {
  chat: { name: "n8n's Chat Hub" },
  evaluation: { name: 'The evaluation' },
  cli: { name: 'The command "n8n execute"' },
};

const isType = ({ type, disabled }: INode, name: string): boolean =>
  !disabled && type.endsWith(`.${name}`);

const isExpression = (value: unknown): boolean =>
  typeof value === 'string' && value.startsWith('=');

/**
 * Returns the most recent Wait node that was resumed by a webhook or form request. That request is the only one that
 * may still await a response, because n8n responds to pending requests whenever it suspends an execution.
 */
function lastResumedWait({ nodes, ran }: ChainLink): INode | undefined {
  const waits = nodes.filter(waitsForRequest);
  const last = [...ran].reverse().find((name) => waits.some((node) => node.name === name));
  return waits.find(({ name }) => name === last);
}

/** Returns the execution's trigger node, provided that an HTTP request could have started the execution. */
function requestedTrigger({ mode, nodes, ran }: ChainLink, trigger = ran[0]): INode | undefined {
  if (mode !== 'webhook' && mode !== 'manual') return undefined;
  return nodes.find(({ name }) => name === trigger);
}

/**
 * Returns whether a Respond to Webhook node has already responded to the HTTP request. For a parent execution, n8n does
 * not tell us which nodes have run. In that case, this function checks whether Respond to Webhook comes before the
 * sub-workflow call in the workflow.
 *
 * @param entry the node that received the request
 * @param called the sub-workflow that this execution is waiting for
 */
function hasResponded(link: ChainLink, entry: INode, called: ChainLink | undefined): boolean {
  const { nodes, ran, connections } = link;
  const responders = nodes
    .filter((node) => isType(node, 'respondToWebhook'))
    .map(({ name }) => name);
  if (!called)
    return responders.some((name) => ran.lastIndexOf(name) > ran.lastIndexOf(entry.name));
  const precedes = (one: string, other: string) => getChildNodes(connections, one).includes(other);
  return callingNodes(link, called).every(
    ({ name: call }) =>
      responders.some((name) => precedes(name, call)) &&
      !responders.some((name) => precedes(call, name)),
  );
}

/**
 * Describes the pending HTTP request to a Chat Trigger, Webhook, Form Trigger or Wait node, if suspending would send it
 * a premature response.
 */
function requestTo(
  node: INode,
  losesResponse: boolean,
  isWorker: boolean,
): WaitingCaller | undefined {
  const isChat = isType(node, 'chatTrigger');
  const mode = responseModeOf(node);
  const waitsForEnd = mode === 'lastNode' || mode === 'streaming' || isExpression(mode);
  if (!waitsForEnd && !(mode === 'responseNode' && losesResponse)) return undefined;
  const isForm = isType(node, 'formTrigger') || node.parameters.resume === 'form';
  const orNode = isWorker || isForm ? '' : " or Using 'Respond to Webhook' Node";
  const change = isChat
    ? 'the Response Mode option to Using Response Nodes'
    : isForm
      ? 'Respond When to Form Is Submitted'
      : 'Respond to Immediately';
  return {
    name: `The request to "${node.name}"`,
    remedy: `set ${change}${orNode} in "${node.name}"`,
  };
}

function responseModeOf(node: INode): unknown {
  const { options, responseMode } = node.parameters;
  if (!isType(node, 'chatTrigger')) return responseMode;
  return (options as IDataObject | undefined)?.responseMode ?? 'lastNode';
}

function callerOfSubWorkflow(
  link: ChainLink,
  parent: ChainLink | undefined,
): WaitingCaller | undefined {
  if (link.isDetached) return undefined;
  const calling = parent ? callingNodes(parent, link) : [];
  if (calling.length === 0) return { name: 'The caller of this sub-workflow' };
  const node = calling.find((one) => !canBeResumed(one));
  if (!node) return undefined;
  const name = `The node "${node.name}" of the calling workflow`;
  return isType(node, 'executeWorkflow')
    ? { name, remedy: `set Mode to "Run once with all items" in "${node.name}"` }
    : { name };
}

const CALLING_TYPES = ['executeWorkflow', 'toolWorkflow', 'retrieverWorkflow'];

/**
 * Returns every node of the parent workflow that could have called this sub-workflow, because n8n does not expose which
 * node did.
 */
function callingNodes(parent: ChainLink, { workflowId }: ChainLink): INode[] {
  return parent.nodes.filter((node) => {
    if (!CALLING_TYPES.some((type) => isType(node, type))) return false;
    const { source = 'database', workflowId: locator, options } = node.parameters;
    if ((options as IDataObject | undefined)?.waitForSubWorkflow === false) return false;
    const id = typeof locator === 'object' ? (locator as IDataObject | null)?.value : locator;
    return source !== 'database' || isExpression(id) || id === workflowId;
  });
}

/**
 * Returns whether a calling node still gets the right result if its sub-workflow is suspended. The only safe caller is
 * an Execute Workflow node that runs once for all items. An AI Agent is not safe: if it makes several tool calls in one
 * step, it receives just one result (observed with AI Agent version 3 in n8n 2.40).
 */
const canBeResumed = (node: INode): boolean =>
  isType(node, 'executeWorkflow') && (node.parameters.mode ?? 'once') === 'once';

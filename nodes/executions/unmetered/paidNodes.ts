import type { INode } from 'n8n-workflow';

import { isProviderCredential, isProviderHost, recognizeApi } from '../../../src';
import type { WorkflowGraph } from '../../internals/nodeRuns';

/*
 * Recognizes the nodes of n8n whose requests an AI provider bills. A stored workflow omits parameters that have their default
 * value, so any parameter may be missing.
 */

const N8N_TYPE = /^(?:n8n-nodes-base|@n8n\/n8n-nodes-langchain)\.(\w+)$/;

/** The type of one of n8n's own nodes, without its package and without the suffix of its tool variant. Empty for other nodes. */
const kindOf = ({ type }: INode): string => N8N_TYPE.exec(type)?.[1]?.replace(/Tool$/, '') ?? '';

const MODEL = /^(?:lm|embeddings|reranker)[A-Z]/;
const LOCAL = /ollama|lemonade|oracleDb/i;

const VENDORS: ReadonlySet<string> = new Set([
  'alibabaCloud',
  'anthropic',
  'googleGemini',
  'messageAnAgent',
  'minimax',
  'mistralAi',
  'moonshot',
  'openAi',
  'openAiAssistant',
  'perplexity',
]);

/** A chat model, an embeddings model or a reranker. */
export const isModel = (node: INode): boolean => MODEL.test(kindOf(node));

export function isPaid(node: INode): boolean {
  const kind = kindOf(node);
  if (node.disabled) return false;
  if (MODEL.test(kind)) return !LOCAL.test(kind);
  if (kind === 'httpRequest' || kind === 'toolHttpRequest') return postsToProvider(node);
  if (kind === 'jinaAi') return node.parameters.resource === 'research';
  return VENDORS.has(kind) && hasPaidOperation(node);
}

function hasPaidOperation({ parameters: { resource, operation } }: INode): boolean {
  if (resource === 'file' || resource === 'conversation') return false;
  if (resource === 'fileSearch') return operation === 'uploadToStore';
  if (resource === 'assistant') return (operation ?? 'message') === 'message';
  // Moderation is free.
  return operation !== 'classify' && operation !== 'moderate' && operation !== 'download';
}

const HOST = /https?:\/\/([^\s/?#:'"`]*)/i;
/** Takes the place of an expression in a URL. Valid in a host name and in a path. */
const PLACEHOLDER = 'expression';

/** The fixed parts of a URL parameter. Its host is `PLACEHOLDER` if an expression yields the base URL. */
function fixedUrlOf(parameter: string): URL | undefined {
  const [start = '', ...others] = parameter.replace(/^=/, '').split('{{');
  const afterExpressions = others.map((part) => part.slice(part.lastIndexOf('}}') + 2));
  const [url, base] = [[start, ...afterExpressions].join(PLACEHOLDER), `https://${PLACEHOLDER}`];
  return URL.canParse(url, base) ? new URL(url, base) : undefined;
}

/** An expression at the end of the path may yield any operation. */
const isFree = (url: URL): boolean =>
  !url.pathname.endsWith(PLACEHOLDER) && recognizeApi('POST', url) === 'free';

function postsToProvider({ parameters }: INode): boolean {
  const text = (name: string) =>
    typeof parameters[name] === 'string' ? parameters[name].trim() : '';
  const method = text('method') || text('requestMethod');
  // An expression may yield POST.
  if (method !== 'POST' && !method.startsWith('=')) return false;
  const url = fixedUrlOf(text('url'));
  if (url && isFree(url)) return false;
  // The host may also be a string literal inside an expression.
  const hosts = [url?.hostname, HOST.exec(text('url'))?.[1]];
  if (hosts.some((host) => host && isProviderHost(host))) return true;
  const credential = text('nodeCredentialType');
  const isUsed = text('authentication') === 'predefinedCredentialType';
  return isUsed && isProviderCredential(credential) && !LOCAL.test(credential);
}

/** Whether the node is an enabled Rate-Limited Chat Model. */
export const isLimiter = ({ type, disabled }: INode): boolean =>
  type.endsWith('.rateLimitedChatModel') && !disabled;

export const isSelector = (node: INode): boolean => kindOf(node) === 'modelSelector';

export const callsWorkflow = (node: INode): boolean =>
  /^(?:execute|tool|retriever)Workflow$/.test(kindOf(node)) && !node.disabled;

/** The nodes of this package at which metering resumes in a sub-workflow or after a Wait node. */
const OWN_TYPE = /\.(?:agentSwarm|runInParallel|rateLimitedChatModel)(?:Tool)?$/;
export const isOwn = ({ type, disabled }: INode): boolean => OWN_TYPE.test(type) && !disabled;

const ENDING = ['complete', 'deadLetter', 'fail', 'fanOut', 'handOff', 'retryLater'];

/** Whether a node of this package ends the attempt, after which the consumer no longer follows the execution. */
export const endsTask = ({ parameters }: INode): boolean =>
  ENDING.includes(parameters.operation as string);

/** The nodes connected to a node's outputs. @param isMain whether to follow its main outputs or its AI outputs */
function targetsOf({ connections }: WorkflowGraph, node: string, isMain: boolean): string[] {
  return Object.entries(connections[node] ?? {})
    .filter(([type]) => (type === 'main') === isMain)
    .flatMap(([, outputs]) => outputs.flatMap((targets) => targets ?? []))
    .map((target) => target.node);
}

/** The root nodes that use a sub-node, at any depth. A main node is its own root. */
export function rootsOf(workflow: WorkflowGraph, node: string): string[] {
  const all = new Set([node]);
  for (const name of all) for (const target of targetsOf(workflow, name, false)) all.add(target);
  return [...all].filter((name) => targetsOf(workflow, name, false).length === 0);
}

/** The enabled sub-nodes of a node at any depth, without the models below a Rate-Limited Chat Model. */
function subNodesOf(workflow: WorkflowGraph, root: INode): INode[] {
  const found = new Set([root]);
  for (const parent of found) {
    if (isLimiter(parent)) continue;
    for (const node of workflow.nodes) {
      if (!node.disabled && targetsOf(workflow, node.name, false).includes(parent.name))
        found.add(node);
    }
  }
  return [...found].slice(1);
}

/**
 * The paid nodes and the calls of sub-workflows that may run from some point on.
 *
 * @param from the search starts at the nodes in `next` and after the node `waiting`; by default at a sub-workflow's trigger
 * @param endsAtOwn whether the search stops at a node of this package, where metering resumes
 */
export function reachableNodes(
  workflow: WorkflowGraph,
  from: { readonly waiting?: string | undefined; readonly next: readonly string[] } | undefined,
  endsAtOwn: boolean,
): INode[] {
  const starts = workflow.nodes.filter((node) =>
    /^(?:executeWorkflowTrigger|start)$/.test(kindOf(node)),
  );
  const { waiting = '', next } = from ?? { next: starts.map(({ name }) => name) };
  const names = new Set([...next, ...targetsOf(workflow, waiting, true)]);
  const found = new Set<INode>();
  for (const name of names) {
    const node = workflow.nodes.find((one) => one.name === name);
    const together = node && !node.disabled ? [node, ...subNodesOf(workflow, node)] : [];
    // A tool of this package does not count, because the agent may never call it.
    const isCovered =
      endsAtOwn && together.some((one) => isLimiter(one) || (one === node && isOwn(one)));
    if (isCovered) continue;
    for (const one of together) found.add(one);
    for (const target of targetsOf(workflow, name, true)) names.add(target);
  }
  return [...found].filter((node) => isPaid(node) || callsWorkflow(node));
}

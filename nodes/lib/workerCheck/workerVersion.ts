import type { IExecuteFunctions, INode, INodeParameters, IWorkflowSettings } from 'n8n-workflow';

import { canonicalize, getOrInsert, memoize, sha256 } from '../../../src/internal';
import { callsWorkflow, workflowIdOf } from '../executions/unmetered/paidNodes';
import { isTaskTrigger } from '../n8nInternals/access/triggerType';
import { readWorkflow } from '../n8nInternals/otherExecutions/subExecutions';
import { graphOf, type WorkflowGraph } from '../n8nInternals/runData/nodeRuns';
import { workflowSettings } from '../n8nInternals/runningExecution/execution';
import { definitionsOf, loadWorker, partsOf, type Worker } from './worker';

/*
 * The version of a worker is `<workflow ID> <hash>`. It is recorded with the result of each child task, and a later run
 * of a list takes the result only if that version is still published.
 */

const HASH_DIGITS = 16;

/** The settings of this package's nodes that decide when a task runs, but not what it returns. */
const PACING = new Set([
  ...['prefetch', 'budget', 'retries', 'meterRequests', 'broker', 'tenants', 'deduplication'],
  ...['rateLimit', 'timeouts', 'storeInput', 'llmRequests', 'prices', 'modelLimits'],
  ...['ifFull', 'maxWaitMinutes', 'limits'],
]);

function withoutPacing(node: INode): INode {
  if (!/\.(?:agentSwarmTrigger|rateLimitedChatModel)$/.test(node.type)) return node;
  const without = (values: object = {}): INodeParameters =>
    Object.fromEntries(Object.entries(values).filter(([name]) => !PACING.has(name)));
  const options = without(node.parameters.options as object | undefined);
  return { ...node, parameters: { ...without(node.parameters), options } };
}

/** Whether every sub-workflow was read. One that an expression, a URL or a file names was not. */
const isComplete = (worker: Worker): boolean =>
  partsOf(worker)
    .flatMap(({ nodes }) => nodes.filter(callsWorkflow))
    .every((node) =>
      node.parameters.source === 'parameter' ? true : worker.callees.has(workflowIdOf(node) ?? ''),
    );

/** @returns undefined if part of the worker is unknown */
function versionOf(id: string, worker: Worker, settings: IWorkflowSettings): string | undefined {
  if (!isComplete(worker)) return undefined;
  const nodes = Object.fromEntries(definitionsOf(worker, withoutPacing));
  const { executionOrder = 'v0', binaryMode = 'separate' } = settings;
  const json = JSON.parse(JSON.stringify([nodes, executionOrder, binaryMode])) as unknown;
  return `${id} ${sha256(canonicalize(json)).slice(0, HASH_DIGITS)}`;
}

/**
 * How long the version of a worker with sub-workflows is cached, in ms. A result that gets an outdated version is
 * merely not taken.
 */
const CALLEES_MS = 1000;
const MAX_CACHED = 200;

interface Cached {
  readonly version: Promise<string | undefined>;
  until: number;
}

/** The versions of running workers, by a hash of their whole workflow. */
const cache = new Map<string, Cached>();

/** Returns the version of the worker that this execution runs. Call this in its trigger. Never rejects. */
export function readOwnVersion(context: IExecuteFunctions): Promise<string | undefined> {
  const [graph, settings] = [graphOf(context), workflowSettings(context)];
  const [{ id = '' }, { name }] = [context.getWorkflow(), context.getNode()];
  const key = sha256(JSON.stringify([id, name, graph, settings]));
  if ((cache.get(key)?.until ?? Infinity) < performance.now()) cache.delete(key);
  if (cache.size >= MAX_CACHED) cache.clear();
  return getOrInsert(cache, key, () => {
    const read = async () => {
      const worker = await loadWorker(context, graph, (node) => node.name === name);
      const version = worker && versionOf(id, worker, settings);
      if (version && worker.callees.size === 0) cached.until = Infinity;
      return version;
    };
    const until = performance.now() + CALLEES_MS;
    const cached: Cached = { version: read().catch(() => undefined), until };
    return cached;
  }).version;
}

/**
 * Returns a test of whether a version of a worker is published in this n8n.
 *
 * The test throws if n8n's database is unavailable.
 */
export function publishedVersions(context: object): (version: string) => Promise<boolean> {
  const readVersions = memoize(async (id: string) => {
    const workflow = await readWorkflow(id);
    if (!workflow?.isPublished) return [];
    const read = async (graph: WorkflowGraph, { name }: INode) => {
      const worker = await loadWorker(context, graph, (node) => node.name === name);
      return worker && versionOf(id, worker, workflow.settings ?? {});
    };
    const triggers = workflow.nodes.filter(({ type }) => isTaskTrigger(type));
    return await Promise.all(triggers.map((trigger) => read(workflow, trigger)));
  });
  return async (version) => (await readVersions(version.replace(/ \S+$/, ''))).includes(version);
}

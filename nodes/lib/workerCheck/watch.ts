import type { INodeExecutionData, ITriggerFunctions } from 'n8n-workflow';

import { describeMistake, MINUTE_MS, type WorkerMistake } from '../../../src/internal';
import { watchPublications } from '../n8nInternals/instance/publication';
import { readWorkflow } from '../n8nInternals/otherExecutions/subExecutions';
import { graphOf, type WorkflowGraph } from '../n8nInternals/runData/nodeRuns';
import { checkWorker } from './checkWorker';
import { SeenFields } from './seenFields';
import { loadWorker, type Worker } from './worker';

/** How often sub-workflows are read again. Publishing one does not publish its caller. */
const CALLEES_MS = MINUTE_MS;

/** Checks the worker of a published trigger, and logs each mistake once. n8n publishes edits without restarting it. */
export class WorkerWatch {
  private readonly seen = new SeenFields();
  private readonly wasPublished: () => Promise<boolean>;
  private graph: WorkflowGraph | undefined;
  private loaded: { readonly worker: Worker | undefined; readonly at: number } | undefined;
  private logged = new Set<string>();

  constructor(
    private readonly context: ITriggerFunctions,
    private readonly queue: string,
  ) {
    this.wasPublished = watchPublications(context);
    this.graph = graphOf(context);
  }

  /** Learns which fields the tasks have. */
  readonly observe = (items: readonly INodeExecutionData[]): void => {
    for (const { json } of items) this.seen.add(json);
  };

  /** @throws if n8n's database is unavailable */
  readonly findMistakes = async (): Promise<WorkerMistake[]> => {
    const worker = await this.readWorker();
    const mistakes = worker ? checkWorker(worker, { seen: this.seen }) : [];
    const texts = mistakes.map(describeMistake);
    for (const text of texts.filter((one) => !this.logged.has(one)))
      this.context.logger.warn(`Agent Swarm: queue "${this.queue}": ${text}`);
    this.logged = new Set(texts);
    return mistakes;
  };

  private async readWorker(): Promise<Worker | undefined> {
    const { context } = this;
    if (this.loaded && (await this.wasPublished())) this.graph = this.loaded = undefined;
    const { worker, at = 0 } = this.loaded ?? {};
    if (worker && (worker.callees.size === 0 || performance.now() - at < CALLEES_MS)) return worker;
    this.graph ??= await readWorkflow(context.getWorkflow().id ?? '');
    const { id } = context.getNode();
    const read = this.graph && (await loadWorker(context, this.graph, (node) => node.id === id));
    this.loaded = { worker: read, at: performance.now() };
    return read;
  }
}

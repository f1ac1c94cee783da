import type { IExecuteFunctions, INode, ISourceData, ITaskData } from 'n8n-workflow';

import type { CostReport, LiveToken } from '../../../src';
import { markMeteredByName } from '../../executions/meteredRuns';
import { isModel, isPaid } from '../../executions/unmetered/paidNodes';
import { isTool } from '../../internals/execution';
import { recordOf, runsIn } from '../../internals/nodeRuns';
import { nodesOfWorkflow } from '../../internals/workflowNodes';
import { priceKeyOf } from '../executionMeter';
import { type BookedRequest, bookedRequests } from './bookedRequests';

/*
 * A report is about the nearest earlier node that can have made a request. If that node was metered, the report replaces
 * its booking. Replacing the wrong booking would lose a cost, so each node in between narrows what can be replaced:
 *
 * | in between | replaces |
 * |---|---|
 * | only nodes that pass on or reshape items | any request of the node |
 * | another built-in node, such as an upload | an unpriced request |
 * | Code | an unpriced request to the reported model |
 * | HTTP Request, an AI node, a community node | nothing: the report is about that node |
 */

const REACHES = ['any', 'unpriced', 'named'] as const;
type Reach = (typeof REACHES)[number];

/** Bounds the search in a loop that makes no requests. */
const MAX_STEPS = 200;

const BUILT_IN = 'n8n-nodes-base.';
const PASSING = new Set(
  `aggregate compression convertToFile crypto dateTime editImage executionData extractFromFile filter html if itemLists
  limit markdown merge noOp removeDuplicates renameKeys set sort splitInBatches splitOut summarize switch wait xml`.split(
    /\s+/,
  ),
);

/** Undefined for a node beyond which nothing is replaced. */
function reachBeyond(node: INode): Reach | undefined {
  const { type, disabled } = node;
  if (disabled) return 'any';
  if (isPaid(node)) return undefined;
  if (type.endsWith('.agentSwarm')) return 'unpriced';
  const name = type.startsWith(BUILT_IN) ? type.slice(BUILT_IN.length) : 'httpRequest';
  if (name === 'httpRequest' || name === 'executeWorkflow') return undefined;
  return PASSING.has(name) ? 'any' : name === 'code' ? 'named' : 'unpriced';
}

interface Candidate {
  readonly request: BookedRequest;
  /** `under`: a model, tool or sub-workflow of the node has made it. */
  readonly reach: Reach | 'under';
}

/** Where the requests of one run of Report Usage were made. */
export class ReportOrigin {
  /** The nearest nodes that can have made requests, and were not metered. */
  private readonly unmetered = new Set<string>();
  /** The latest first. */
  private readonly candidates: Candidate[] = [];

  constructor(private readonly context: IExecuteFunctions) {
    const requests = bookedRequests(context).toReversed();
    if (isTool(context))
      this.add(
        requests.filter(({ kind }) => kind === 'tool'),
        'under',
      );
    else this.follow(requests);
  }

  /**
   * Takes the bookings that a report replaces. No other report gets them.
   *
   * @returns undefined if its requests were not metered. Empty for a further item of a request, such as its second image
   */
  claim(report: CostReport, tasks: readonly LiveToken[]): BookedRequest[] | undefined {
    const model = report.model && priceKeyOf(report.model);
    const isOfTasks = ({ paid }: BookedRequest) =>
      !paid?.tasks.length || paid.tasks.some(({ key }) => tasks.some((task) => task.key === key));
    const fitting = this.candidates.filter((one) => isOfTasks(one.request) && fits(one, model));
    const rank = ({ paid }: BookedRequest) =>
      paid?.used.input === report.input && paid.used.output === report.output ? 0 : 1;
    const claimed = fitting
      .flatMap(({ request }) => (request.isReported ? [] : [request]))
      .sort((one, other) => rank(one) - rank(other))
      .slice(0, report.requests);
    for (const request of claimed) request.isReported = true;
    return claimed.length > 0 || fitting.some(({ reach }) => reach === 'any') ? claimed : undefined;
  }

  /** Keeps the nodes that a report is about out of `usage.unmetered_nodes`. A report with a model covers their models. */
  markReported({ model }: CostReport): void {
    const { context } = this;
    const connections = model ? (['ai_languageModel', 'ai_embedding'] as const) : [];
    for (const name of this.unmetered) {
      const below = connections.flatMap((connectionType) =>
        context.getParentNodes(name, { connectionType, depth: 1 }),
      );
      const models = nodesOfWorkflow(context).filter(
        (node) => isModel(node) && below.some((one) => one.name === node.name),
      );
      for (const node of [{ name }, ...models]) markMeteredByName(context, node.name);
    }
    this.unmetered.clear();
  }

  private add(requests: readonly BookedRequest[], reach: Candidate['reach']): void {
    for (const request of requests) this.candidates.push({ request, reach });
  }

  private follow(requests: readonly BookedRequest[]): void {
    const { context } = this;
    const nodes = new Map(nodesOfWorkflow(context).map((node) => [node.name, node]));
    const record = recordOf(context);
    const runOf = ({ previousNode, previousNodeRun = 0 }: ISourceData) =>
      record && runsIn(record, previousNode)[previousNodeRun];
    const seen = new Set<string>();
    const ahead = (context.getExecuteData?.().source?.main ?? []).map(
      (source): [ISourceData | null, Reach] => [source, 'any'],
    );
    for (const [source, reach] of ahead) {
      const run = source && runOf(source);
      const found = source && nodes.get(source.previousNode);
      if (!run || !found) continue;
      const { name, type } = found;
      const beyond = reachBeyond(found);
      // A node that passes items on, such as Loop Over Items, may have another source in each of its runs.
      if (beyond !== 'any' && seen.has(name)) continue;
      seen.add(name);
      // An agent is interrupted while its tools run, and its record has only its last step.
      const [before] = type.endsWith('.agent') ? run.source : [];
      const from = endOf(before && runOf(before)) ?? run.startTime;
      const until = endOf(run) ?? 0;
      const during = beyond === 'any' ? [] : requests.filter(({ at }) => at > from && at <= until);
      if (during.some(({ node }) => node === name)) {
        // With its earlier runs, for a report after a loop.
        this.add(
          requests.filter(({ node, at }) => node === name && at <= until),
          reach,
        );
      } else if (during.length > 0) {
        this.add(during, reach === 'any' ? 'under' : 'named');
        if (reach === 'any') this.unmetered.add(name);
      } else if (type.endsWith('.executeWorkflowTrigger')) {
        const ofCaller = requests.filter(({ kind, at }) => kind === 'main' && at <= from);
        const last = ofCaller.filter(({ node }) => node === ofCaller[0]?.node);
        this.add(last, narrower(reach, 'unpriced'));
      } else {
        if (!beyond && reach !== 'named') this.unmetered.add(name);
        if (beyond) for (const next of run.source) ahead.push([next, narrower(reach, beyond)]);
      }
      if (ahead.length > MAX_STEPS) break;
    }
  }
}

const endOf = (run: ITaskData | null | undefined): number | undefined =>
  run ? run.startTime + run.executionTime : undefined;

const narrower = (one: Reach, other: Reach): Reach =>
  REACHES.indexOf(one) > REACHES.indexOf(other) ? one : other;

function fits({ request: { paid, kind }, reach }: Candidate, model: string | undefined): boolean {
  if (!paid) return reach === 'any';
  const isUnpriced = paid.used.unpriced > 0;
  const isNamed = priceKeyOf(paid.model) === model;
  switch (reach) {
    case 'any':
      return true;
    case 'under':
      return isNamed || (isUnpriced && kind !== 'model');
    case 'unpriced':
      return isUnpriced;
    case 'named':
      return isUnpriced && isNamed;
  }
}

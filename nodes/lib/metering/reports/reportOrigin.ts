import type { IExecuteFunctions, INode, ISourceData, ITaskData } from 'n8n-workflow';

import type { CostReport, LiveToken } from '../../../../src/internal';
import { isKeptNode, markMeteredByName, wasReported } from '../../executions/meteredRuns';
import { assumeListed } from '../../executions/unmetered/findings';
import { isModel, isPaid } from '../../executions/unmetered/paidNodes';
import { labelOf } from '../../executions/unmetered/paidRuns';
import { flowContextOf } from '../../n8nInternals/otherExecutions/executionRecord';
import { recordOf, runsIn } from '../../n8nInternals/runData/nodeRuns';
import { isTool } from '../../n8nInternals/runningExecution/execution';
import { nodesOfWorkflow } from '../../n8nInternals/runningExecution/workflowNodes';
import { modelKeyOf } from '../measure';
import { type BookedRequest, bookedRequests } from './bookedRequests';

/*
 * Works out which LLM requests a Report Usage node describes. They are assumed to come from the nearest upstream node
 * that could have made a request. If those requests were metered, the reported cost replaces the recorded cost.
 *
 * Replacing the wrong request's cost would understate spending. Other nodes may lie between the upstream node and
 * Report Usage, and one of them may be the real source of the reported cost. The more likely that is, the stricter
 * the rule:
 *
 * | nodes in between | `Reach` | the report may replace the cost of |
 * |---|---|---|
 * | only nodes that pass on or reshape items | any | any request of the upstream node |
 * | another built-in node, such as an upload | unpriced | a request with no known price |
 * | a Code node | named | a request to the reported model with no known price |
 * | HTTP Request, an AI node, a community node | none | nothing: the report describes the node in between |
 */

const REACHES = ['any', 'unpriced', 'named'] as const;
type Reach = (typeof REACHES)[number];

/**
 * Limits the upstream search, which could otherwise traverse every iteration of a workflow loop that makes no requests.
 */
const MAX_STEPS = 200;

const BUILT_IN = 'n8n-nodes-base.';
const PASSING = new Set(
  `aggregate compression convertToFile crypto dateTime editImage executionData extractFromFile filter html if itemLists
  limit markdown merge noOp removeDuplicates renameKeys set sort splitInBatches splitOut summarize switch wait xml`.split(
    /\s+/,
  ),
);

/**
 * Classifies a node that lies between an LLM request and a Report Usage node. The result limits which earlier requests
 * the report can apply to (see the table above). Returns undefined if this node could have made the reported request
 * itself.
 */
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
  /**
   * The rule that decides whether a Report Usage node may overwrite this request's cost (see `fits`). `under` means
   * that the upstream node made the request indirectly, through its model, tool or sub-workflow.
   */
  readonly reach: Reach | 'under';
}

/** Finds the upstream nodes and the metered requests that one run of Report Usage refers to. */
export class ReportOrigin {
  /** Whether no node of this sub-workflow can have made the requests. */
  isInCaller = false;
  /** The nearest upstream nodes that could have made requests, but were not metered. */
  private readonly unmetered = new Set<string>();
  /** The metered requests whose recorded cost the Report Usage node may overwrite, newest first. */
  private readonly candidates: Candidate[] = [];
  private readonly tenants = new Set<string | undefined>();

  constructor(private readonly context: IExecuteFunctions) {
    const requests = bookedRequests(context).toReversed();
    if (isTool(context))
      this.add(
        requests.filter(({ kind }) => kind === 'tool'),
        'under',
      );
    else this.follow(requests);
  }

  /** The tenant that paid for all of the upstream requests. Undefined if they had no tenant, or several. */
  get tenant(): string | undefined {
    return (this.tenants.size === 1 && [...this.tenants][0]) || undefined;
  }

  /**
   * Selects the metered requests whose cost `report` overwrites, and marks them so that no later report selects them
   * again.
   *
   * @returns undefined if the reported requests were not metered. Returns an empty array if an earlier report took
   *   them, for example when one request returned several images and each image is reported separately.
   */
  claim(report: CostReport, tasks: readonly LiveToken[]): BookedRequest[] | undefined {
    const model = report.model && modelKeyOf(report.model);
    const isOfTasks = ({ paid }: BookedRequest) =>
      !paid?.tasks.length || paid.tasks.some(({ key }) => tasks.some((task) => task.key === key));
    const fitting = this.candidates.filter((one) => isOfTasks(one.request) && fits(one, model));
    const rank = ({ paid }: BookedRequest) =>
      paid?.used.input === report.input && paid.used.output === report.output ? 0 : 1;
    const claimed = fitting
      .flatMap(({ request }) => (request.isReported ? [] : [request]))
      .sort((one, other) => rank(one) - rank(other))
      .slice(0, report.requests);
    for (const request of claimed)
      Object.assign(request, { isReported: true, reportedAt: Date.now() });
    return claimed.length > 0 || fitting.some(({ reach }) => reach === 'any') ? claimed : undefined;
  }

  /**
   * Removes the upstream nodes from the task's `usage.unmetered_nodes`, because the workflow has reported their cost.
   * If the report names a model, the model sub-nodes attached to those nodes are removed too.
   */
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
      for (const node of [{ name }, ...models]) {
        if (isKeptNode(context, name) && !wasReported(context, node.name))
          assumeListed(flowContextOf(context), labelOf(node.name));
        markMeteredByName(context, node.name);
      }
    }
    this.unmetered.clear();
  }

  private add(requests: readonly BookedRequest[], reach: Candidate['reach']): void {
    for (const request of requests) {
      this.candidates.push({ request, reach });
      if (request.paid) this.tenants.add(request.paid.tenant);
    }
  }

  /** Searches upstream through the runs that led to this node, breadth first. */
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
      // Visit each node only once. Pass-through nodes such as Loop Over Items are exempt, because each of their runs
      // may get its input from a different node.
      if (beyond !== 'any' && seen.has(name)) continue;
      seen.add(name);
      // n8n pauses an agent while its tools run, so the agent's `startTime` covers only its last step. Use the end time
      // of the previous node as the agent's start instead.
      const [before] = type.endsWith('.agent') ? run.source : [];
      const ended = endOf(before && runOf(before)) ?? run.startTime;
      // A kept run has its original time, which is earlier than that of the trigger.
      const from = ended > run.startTime ? 0 : ended;
      const until = endOf(run) ?? 0;
      const during = beyond === 'any' ? [] : requests.filter(({ at }) => at > from && at <= until);
      if (during.some(({ node }) => node === name)) {
        // Include requests from the node's earlier runs, because a Report Usage node placed after a loop covers every
        // iteration.
        this.add(
          requests.filter(({ node, at }) => node === name && at <= until),
          reach,
        );
      } else if (during.length > 0) {
        this.add(during, reach === 'any' ? 'under' : 'named');
        if (reach === 'any') this.unmetered.add(name);
      } else if (type.endsWith('.executeWorkflowTrigger')) {
        this.isInCaller =
          reach === 'any' &&
          ahead.at(-1)?.[0] === source &&
          this.candidates.length + this.unmetered.size === 0;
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
  const isNamed = modelKeyOf(paid.model) === model;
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

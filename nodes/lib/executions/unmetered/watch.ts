import type { IExecuteFunctions, INodeExecutionData, ISupplyDataFunctions } from 'n8n-workflow';

import {
  type LiveToken,
  recordUnmetered,
  type RedisSettings,
  type UnmeteredChange,
  type WithRedis,
  withRedisOf,
  withTimeout,
} from '../../../../src/internal';
import { readRedisSettings, selectedRedisCredential } from '../../forms/credentials';
import { budgetTimeZone } from '../../forms/timeZone';
import { reportMissing } from '../../n8nInternals/access/report';
import { isTaskTrigger } from '../../n8nInternals/access/triggerType';
import {
  callerIn,
  type ExecutionRecord,
  readFirstCaller,
  flowContextOf,
} from '../../n8nInternals/otherExecutions/executionRecord';
import {
  type ObservedExecution,
  observeSubExecutions,
  type SubExecution,
} from '../../n8nInternals/otherExecutions/subExecutions';
import { flowIn, graphOf, recordOf, runsIn } from '../../n8nInternals/runData/nodeRuns';
import {
  afterNode,
  beforeNode,
  executionKey,
  isTest,
} from '../../n8nInternals/runningExecution/execution';
import { parentContext } from '../../n8nInternals/runningExecution/subNode';
import {
  deliveryOf,
  isStartedByTask,
  liveTokenOf,
  startNode,
  startTasksOf,
} from '../deliveryFinder';
import { beforeExecutionEnd } from '../executionEnd';
import { fatalErrorOf } from '../failExecution';
import { hasCalledUnknownHost, isKeptNode } from '../meteredRuns';
import { followingPlanIn, planOf } from '../meteringPlan';
import {
  addNames,
  ALL,
  callsOf,
  changesTo,
  FINDINGS,
  type UnmeteredFindings,
  type Found,
  namesBelow,
} from './findings';
import { GapWatch, type WatchedExecution } from './gapWatch';
import { endsTask, postsToUnknownHost } from './paidNodes';
import { labelOf, type PaidNodes, paidNodesOf, unmeteredIn } from './paidRuns';
import {
  declaresBudget,
  isMetering,
  type WorkflowPart,
  plansBudget,
  remedyFor,
  warn,
  withdrawWarning,
} from './warnings';

/*
 * Detects paid nodes (nodes that an AI provider bills) that run unmetered, lists them in the task's `usage`, and warns
 * if a budget is set. After each node, the runs in n8n's execution record are compared with the metered runs. Any
 * difference is written to Redis immediately, because a node, a budget or a crash can end the task at any time.
 *
 * The first node of this package to run in an execution starts a `Watch`, which also covers the execution's
 * sub-workflows. If no node of this package runs after a Wait node, the consumer reads the saved record instead
 * (`gapWatch.ts`).
 */

type Context = IExecuteFunctions | ISupplyDataFunctions;

/**
 * How long a workflow waits for unmetered node names to be written to Redis, in ms. After that, the write is retried in
 * the background.
 */
const WRITE_WAIT_MS = 3000;

/**
 * Maps each n8n execution record to the `Watch` that detects the execution's unmetered AI requests, or to undefined if
 * there is nothing to monitor. A sub-workflow shares its caller's `Watch`.
 */
const watches = new WeakMap<object, Watch | undefined>();

/**
 * Starts monitoring the execution for nodes that make unmetered AI requests, unless monitoring has already begun. Waits
 * until the nodes found so far are recorded in Redis, so that the calling node can safely end the task. Never rejects.
 *
 * @param redis the node's Redis settings, if they have already been read
 * @param items the execution's task items, which only the trigger passes
 */
export async function watchPaidNodes(
  context: Context,
  redis?: RedisSettings | Promise<RedisSettings>,
  items?: readonly INodeExecutionData[],
): Promise<void> {
  const record = recordOf(context);
  if (!record?.resultData?.runData) return;
  if (!watches.has(record) || (!watches.get(record) && endsCaller(context))) {
    watches.set(record, startWatch(context, record, items));
  }
  await watches.get(record)?.join(context, redis);
}

/**
 * Returns whether this node runs in a sub-workflow and ends the calling workflow's task, as the Complete operation
 * does.
 */
const endsCaller = (context: Context): boolean =>
  context.getMode() === 'integrated' && endsTask(context.getNode());

const tasksIn = (items: readonly INodeExecutionData[]): LiveToken[] =>
  items.flatMap(({ json }) => {
    const delivery = deliveryOf(json);
    return (delivery && liveTokenOf(delivery)) || [];
  });

const watchedIn = ({ paid, possible, callers }: PaidNodes): string[] =>
  [...paid, ...possible, ...callers].map(({ name }) => name);

function startWatch(
  context: Context,
  record: ExecutionRecord,
  items: readonly INodeExecutionData[] | undefined,
): Watch | undefined {
  const workflow = { ...graphOf(context), name: context.getWorkflow().name };
  const nodes = paidNodesOf(workflow);
  const flow = flowContextOf(context);
  if (!flow || (watchedIn(nodes).length === 0 && !endsCaller(context))) return undefined;
  const main = parentContext(context);
  const mode = context.getMode();
  // n8n before 2.5 does not tell a sub-workflow which trigger started its caller, so assume that the caller may be
  // running a task.
  const isUnknown = mode === 'integrated' && !context.getExecutionContext?.()?.triggerNode;
  const hasTasks =
    items !== undefined || (mode !== 'error' && (isUnknown || isStartedByTask(main)));
  const triggers = workflow.nodes.filter(({ type, disabled }) => isTaskTrigger(type) && !disabled);
  const trigger = triggers.find(({ name }) => name === startNode(main).name) ?? triggers[0];
  if (!hasTasks && nodes.limiters.length === 0) return undefined;
  // The trigger never meters a test run in the editor. Do not warn about unmetered nodes there if they will be metered
  // once the workflow is published.
  const isMeteredLater = trigger && isMetering(trigger);
  if (isTest(context) && (isMeteredLater || (hasTasks && mode === 'integrated'))) return undefined;

  const findings = (flow[FINDINGS] ??= {
    workflow: { id: context.getWorkflow().id ?? '', name: workflow.name ?? '' },
    timeZone: planOf(context)?.timeZone ?? budgetTimeZone(context),
    batch:
      items && items.length > 1
        ? { trigger: context.getNode().name, keys: tasksIn(items).map(({ key }) => key) }
        : undefined,
    recorded: {},
    calls: {},
  } satisfies UnmeteredFindings) as UnmeteredFindings;
  const readTasks = async (): Promise<LiveToken[]> => {
    if (!hasTasks) return [];
    const first = mode === 'integrated' ? await readFirstCaller(main) : callerIn('', record);
    return tasksIn(items ?? (first ? startTasksOf(first) : []));
  };
  const start: WorkflowPart = items
    ? 'observed'
    : mode === 'integrated'
      ? 'sub_workflow'
      : 'after_wait';
  return new Watch(context, { workflow, record, nodes, findings, trigger, start, readTasks });
}

interface Watched extends WatchedExecution {
  /**
   * Where monitoring began: at the trigger, in a sub-workflow or after a Wait node. Determines the advice shown for
   * nodes that ran unmetered before that point.
   */
  readonly start: WorkflowPart;
  readTasks(): Promise<LiveToken[]>;
}

class Watch {
  /** The running sub-workflows. Fire-and-forget sub-workflows are never removed, because their end is not observed. */
  private readonly running = new Map<SubExecution, ObservedExecution & { nodes: PaidNodes }>();
  /**
   * The executions in which this class has already registered its n8n hooks, by `executionKey`. Prevents registering
   * the hooks twice.
   */
  private readonly joined = new WeakSet<object>();
  private readonly ranBefore: readonly string[];
  private readonly observesCalls: boolean;
  private warned: readonly string[] = [];
  /**
   * The name of the running node, if it calls a paid AI API unmetered. The node is reported before it finishes, because
   * n8n keeps no record of its run if the execution is stopped or crashes.
   */
  private inProgress: string | undefined;
  /** Undefined if metering follows the task. */
  private readonly gaps: GapWatch | undefined;
  private hasBudget: boolean;
  private readRedis: (() => Promise<RedisSettings>) | undefined;
  private tasks: Promise<LiveToken[]> | undefined;
  /** Serializes the writes to Redis. Never rejects. */
  private writes: Promise<unknown> | undefined;

  constructor(
    private readonly context: Context,
    private readonly watched: Watched,
  ) {
    const { workflow, record, nodes, findings } = watched;
    this.hasBudget = plansBudget(planOf(context)) || declaresBudget(workflow.nodes);
    const recorded = Object.values(findings.recorded).flat();
    this.ranBefore = unmeteredIn(record, nodes).filter((name) => !recorded.includes(name));
    if (recorded.length > 0) this.warned = watchedIn(nodes);
    if (!planOf(context)?.source) {
      this.gaps = new GapWatch(context, watched, {
        hasBudget: () => this.hasBudget,
        write: (operation) => this.write(operation),
      });
    }
    this.observesCalls = observeSubExecutions(context, {
      started: (call, execution) => this.started(call, execution),
      returned: (call) => this.returned(call),
    });
    if (!this.observesCalls && nodes.callers.length > 0) reportMissing(context, 'sub_executions');
  }

  /** Called whenever a node of this package runs in this execution or in one of its sub-workflows. */
  async join(
    context: Context,
    redis: RedisSettings | Promise<RedisSettings> | undefined,
  ): Promise<void> {
    if (redis || selectedRedisCredential(context)) {
      let settings = redis;
      this.readRedis ??= async () => await (settings ??= readRedisSettings(context));
    }
    const key = executionKey(context) ?? {};
    if (!this.joined.has(key)) this.follow(context);
    this.joined.add(key);
    this.gaps?.joined(context);
    await this.update(true);
  }

  private follow(context: Context): void {
    const { record, nodes, findings } = this.watched;
    const isWatched = recordOf(context) === record;
    afterNode(context, async (node) => {
      if (isWatched) this.ran(node);
      if (isWatched) this.gaps?.ran();
      await this.update(false);
    });
    beforeExecutionEnd(context, async () => {
      await this.update(true);
      // Delete the entry explicitly. n8n keeps a suspended execution's record in memory, so the WeakMap entry would not
      // be garbage-collected.
      if (isWatched) watches.delete(record);
    });
    if (!isWatched || planOf(context) || findings.batch) return;
    beforeNode(context, async (node) => {
      const isPaidMain =
        nodes.paid.some(({ name }) => name === node) && !nodes.models.includes(node);
      // After a fatal error the next node does not start.
      if (!isPaidMain || fatalErrorOf(context) || isKeptNode(context, node)) return;
      this.inProgress = node;
      await this.update(false);
    });
  }

  private started(call: SubExecution, execution: ObservedExecution): void {
    watches.set(execution.record, this);
    this.running.set(call, { ...execution, nodes: paidNodesOf(execution.workflow) });
    this.hasBudget ||= declaresBudget(execution.workflow.nodes);
  }

  private returned(call: SubExecution): void {
    const { findings, record } = this.watched;
    const { caller, execution, isDetached } = call;
    const calls = callsOf(findings, caller);
    const run = Math.max(runsIn(record, caller).length, calls.runs + 1);
    // If the sub-workflow's execution was not found, n8n's internals may have changed. Do not report that for a failed
    // call, whose sub-workflow may never have started.
    if (!execution && !call.hasFailed) reportMissing(this.context, 'sub_executions');
    if (!execution || isDetached) return this.gaps?.lostSightOf(call, run, []);
    const names = this.namesIn(call);
    this.running.delete(call);
    watches.delete(execution.record);
    if (!this.gaps && !call.hasFailed && !followingPlanIn(flowIn(execution.record)))
      reportMissing(this.context, 'execution_events');
    if (this.gaps && execution.record.waitTill) this.gaps.lostSightOf(call, run, names);
    else addNames(calls, names, run);
  }

  private ran(node: string): void {
    const { findings, record, nodes } = this.watched;
    if (node === this.inProgress) this.inProgress = undefined;
    if (!nodes.callers.some(({ name }) => name === node)) return;
    if (this.observesCalls) callsOf(findings, node).runs = runsIn(record, node).length;
    else this.gaps?.readCalls();
  }

  private namesIn(call: SubExecution): string[] {
    const sub = this.running.get(call);
    return sub ? unmeteredIn(sub.record, sub.nodes).map((name) => labelOf(name, sub.workflow)) : [];
  }

  /**
   * Writes any change in the list of unmetered nodes to Redis.
   *
   * @param mayEndTask whether the task may end next, in which case pending writes from earlier updates are awaited too
   */
  private async update(mayEndTask: boolean): Promise<void> {
    await this.gaps?.reads;
    try {
      const found = this.compare();
      const changes =
        this.readRedis && changesTo(this.watched.findings, this.watched, found, mayEndTask);
      if (changes?.size) this.write((redis, tasks) => this.send(redis, tasks, changes));
      if (!this.writes || !(changes?.size || mayEndTask)) return;
      await withTimeout(WRITE_WAIT_MS, this.writes, () => new Error('Redis is unavailable'));
      // Warnings about unmetered nodes are shown only if a budget applies. Update them again, because Redis may have
      // just reported that the task inherits a budget.
      this.compare();
    } catch {
      // Ignore errors: this runs in an n8n hook, where throwing would fail the execution.
    }
  }

  private async send(
    redis: WithRedis,
    tasks: LiveToken[],
    changes: Map<string, UnmeteredChange>,
  ): Promise<void> {
    const writes = [...changes].map(([key, change]) =>
      recordUnmetered(
        redis,
        key === ALL ? tasks : tasks.filter((task) => task.key === key),
        change,
      ),
    );
    if ((await Promise.all(writes)).includes(true)) this.hasBudget = true;
  }

  /** Finds the unmetered nodes, and brings the warnings up to date. */
  private compare(): Found[] {
    const { workflow, record, nodes, findings, trigger, start } = this.watched;
    const own = unmeteredIn(record, nodes);
    const running = [...this.running.keys()];
    const callers = new Set([
      ...Object.keys(findings.calls),
      ...running.map(({ caller }) => caller),
    ]);
    const below = [...callers]
      .map((node) => ({
        node,
        names: [
          ...namesBelow(findings, record, node),
          ...running.flatMap((call) => (call.caller === node ? this.namesIn(call) : [])),
        ],
      }))
      .filter(({ names }) => names.length > 0);
    const affected = [...own, ...below.map(({ node }) => node)];
    for (const node of this.warned) if (!affected.includes(node)) withdrawWarning(record, node);
    if (this.hasBudget) {
      this.warned = affected;
      const remedy = (part: WorkflowPart) => remedyFor(part, planOf(this.context), trigger);
      for (const node of own) {
        const isUnknownHost =
          hasCalledUnknownHost(record, node) ||
          nodes.paid.some((one) => one.name === node && postsToUnknownHost(one));
        const part = this.ranBefore.includes(node) ? start : 'observed';
        warn(record, node, undefined, remedy(isUnknownHost ? 'unknown_host' : part));
      }
      for (const { node, names } of below) warn(record, node, names, remedy('sub_workflow'));
    }
    const within = start === 'sub_workflow' ? workflow : undefined;
    if (this.inProgress !== undefined) own.push(this.inProgress);
    const unobservable = this.gaps?.unobservable ?? [];
    return [
      ...own.map((node) => ({ node, names: [labelOf(node, within)] })),
      ...below,
      ...(unobservable.length > 0 ? [{ node: trigger?.name ?? '', names: unobservable }] : []),
    ];
  }

  private write(operation: (redis: WithRedis, tasks: LiveToken[]) => Promise<unknown>): void {
    const { readRedis, writes: earlier } = this;
    if (!readRedis || isTest(this.context)) return;
    const run = async () => {
      await earlier;
      const [settings, tasks] = await Promise.all([
        readRedis(),
        (this.tasks ??= this.watched.readTasks()),
      ]);
      await operation(withRedisOf(settings), tasks);
    };
    const writes = run()
      .catch(() => undefined)
      .finally(() => this.writes === writes && (this.writes = undefined));
    this.writes = writes;
  }
}

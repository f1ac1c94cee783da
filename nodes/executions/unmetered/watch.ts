import type {
  IExecuteFunctions,
  INode,
  INodeExecutionData,
  ISupplyDataFunctions,
} from 'n8n-workflow';

import {
  expectUnmetered,
  isTimeZone,
  type LiveToken,
  recordUnmetered,
  type RedisSettings,
  UTC,
  withRedis,
  type WithRedis,
  withTimeout,
} from '../../../src';
import { afterNode, canFollowExecution, executionKey, isTest } from '../../internals/execution';
import {
  callerIn,
  type ExecutionRecord,
  firstCallerOf,
  flowContextOf,
} from '../../internals/executionRecord';
import { graphOf, pendingNodes, recordOf, runsIn } from '../../internals/nodeRuns';
import { reportMissing } from '../../internals/report';
import { deletedExecutions } from '../../internals/savedExecution';
import {
  type ObservedExecution,
  observeSubExecutions,
  type SubExecution,
} from '../../internals/subExecutions';
import { parentContext } from '../../internals/subNode';
import { redisCredential, redisOf } from '../../shared/credentials';
import { isVersion3 } from '../../shared/versions';
import { deliveryOf, isStartedByTask, liveTokenOf } from '../deliveryFinder';
import { beforeExecutionEnd } from '../executionEnd';
import { planOf } from '../meteringPlan';
import {
  addNames,
  callsOf,
  changeTo,
  FINDINGS,
  type Findings,
  namesBelow,
  readUnobserved,
} from './findings';
import { isOwn, isPaid, reachableNodes } from './paidNodes';
import { labelOf, type PaidNodes, paidNodesOf, SavedCalls, unmeteredIn } from './paidRuns';
import {
  declaresBudget,
  type Place,
  plansBudget,
  remedyFor,
  warn,
  withdrawWarning,
} from './warnings';

/*
 * Names the paid nodes that run unmetered in `usage`, and warns if a budget is set. After each node the record is compared
 * with the runs that metering has covered, and a difference goes to Redis at once: a task may end at any time, through
 * a node, a budget or a crash. The first node of this package in an execution starts its watch, which also covers its
 * sub-workflows. After a Wait node without such a node, the consumer reads the saved record instead (findings.ts).
 */

type Context = IExecuteFunctions | ISupplyDataFunctions;

/** How long a workflow waits for names to reach an unavailable Redis, ms. The write itself is retried for longer. */
const WRITE_WAIT_MS = 3000;

/** By the record of an execution, or of a sub-workflow that it has called. Undefined: there is nothing to watch. */
const watches = new WeakMap<object, Watch | undefined>();

/**
 * Resolves when Redis has the unmetered nodes that have run so far, so that the calling node may end the task. Never rejects.
 *
 * @param redis the credential of the node, if it has been read
 * @param items of the trigger: the tasks that the execution works on
 */
export async function watchPaidNodes(
  context: Context,
  redis?: RedisSettings | Promise<RedisSettings>,
  items?: readonly INodeExecutionData[],
): Promise<void> {
  const record = recordOf(context);
  if (!record?.resultData?.runData || !canFollowExecution(context)) return;
  if (!watches.has(record)) watches.set(record, startWatch(context, record, items));
  await watches.get(record)?.join(context, redis);
}

function startWatch(
  context: Context,
  record: ExecutionRecord,
  items: readonly INodeExecutionData[] | undefined,
): Watch | undefined {
  const workflow = { ...graphOf(context), name: context.getWorkflow().name };
  const nodes = paidNodesOf(workflow);
  const flow = flowContextOf(context);
  if (!flow || nodes.paid.length + nodes.callers.length === 0) return undefined;
  const main = parentContext(context);
  const mode = context.getMode();
  // n8n before 2.5 does not tell a sub-workflow which trigger started its caller.
  const isUnknown = mode === 'integrated' && !context.getExecutionContext?.()?.triggerNode;
  const hasTasks =
    items !== undefined || (mode !== 'error' && (isUnknown || isStartedByTask(main)));
  const trigger = workflow.nodes.find(
    ({ type, disabled }) => type.endsWith('.agentSwarmTrigger') && !disabled,
  );
  if (!hasTasks && nodes.limiters.length === 0) return undefined;
  // A test is not metered, which says nothing about the published workflow.
  const isMeteredLater =
    trigger && trigger.typeVersion >= 3 && trigger.parameters.meterRequests !== false;
  if (isTest(context) && (isMeteredLater || (hasTasks && mode === 'integrated'))) return undefined;

  const timeZone = planOf(context)?.timeZone ?? (isVersion3(context) ? context.getTimezone() : UTC);
  const findings = (flow[FINDINGS] ??= {
    workflow: { id: context.getWorkflow().id ?? '', name: workflow.name ?? '' },
    timeZone: isTimeZone(timeZone) ? timeZone : UTC,
    recorded: [],
    calls: {},
  } satisfies Findings) as Findings;
  const readTasks = async (): Promise<LiveToken[]> => {
    if (!hasTasks) return [];
    const first = mode === 'integrated' ? await firstCallerOf(main) : callerIn('', record);
    const deliveries = (items ?? first?.startItems() ?? []).flatMap(
      ({ json }) => deliveryOf(json) ?? [],
    );
    return deliveries.flatMap((delivery) => liveTokenOf(delivery) ?? []);
  };
  const start: Place = items ? 'observed' : mode === 'integrated' ? 'sub_workflow' : 'after_wait';
  return new Watch(context, { workflow, record, nodes, findings, trigger, start, readTasks });
}

interface Watched extends ObservedExecution {
  readonly nodes: PaidNodes;
  readonly findings: Findings;
  readonly trigger: INode | undefined;
  /** The place of the nodes that ran before the watch started. */
  readonly start: Place;
  readTasks(): Promise<LiveToken[]>;
}

class Watch {
  /** The sub-workflows that are running. Detached ones stay, because their end is not seen. */
  private readonly running = new Map<SubExecution, ObservedExecution & { nodes: PaidNodes }>();
  /** By `executionKey`: this execution, and its sub-workflows with a node of this package. */
  private readonly joined = new WeakSet<object>();
  private readonly ranBefore: readonly string[];
  private readonly observesCalls: boolean;
  private warned: readonly string[] = [];
  private hasBudget: boolean;
  private readRedis: (() => Promise<RedisSettings>) | undefined;
  private tasks: Promise<LiveToken[]> | undefined;
  /** Reads of n8n's database, and writes to Redis, each in their order. Neither rejects. */
  private reads: Promise<unknown> = Promise.resolve();
  private writes: Promise<unknown> | undefined;

  constructor(
    private readonly context: Context,
    private readonly watched: Watched,
  ) {
    const { workflow, record, nodes, findings, trigger } = watched;
    this.hasBudget = plansBudget(planOf(context)) || declaresBudget(workflow.nodes);
    this.ranBefore = unmeteredIn(record, nodes).filter((name) => !findings.recorded.includes(name));
    // From here on the warnings are about what has run, not about what may.
    if (trigger) withdrawWarning(record, trigger.name);
    if (findings.recorded.length > 0)
      this.warned = [...nodes.paid, ...nodes.callers].map(({ name }) => name);
    this.read(() => readUnobserved(findings, record, nodes));
    this.observesCalls = observeSubExecutions(context, {
      started: (call, execution) => this.started(call, execution),
      returned: (call) => this.returned(call),
    });
    if (!this.observesCalls && nodes.callers.length > 0) reportMissing(context, 'sub_executions');
  }

  /** A node of this package runs, in this execution or in one of its sub-workflows. */
  async join(
    context: Context,
    redis: RedisSettings | Promise<RedisSettings> | undefined,
  ): Promise<void> {
    if (redis || context.getNode().credentials?.[redisCredential.name]) {
      let settings = redis;
      this.readRedis ??= async () => await (settings ??= redisOf(context));
    }
    const key = executionKey(context) ?? {};
    if (!this.joined.has(key)) {
      this.joined.add(key);
      const isWatched = recordOf(context) === this.watched.record;
      afterNode(context, async (node) => {
        if (isWatched) this.ran(node);
        await this.update(false);
        if (isWatched && this.watched.record.waitTill)
          await this.suspending().catch(() => undefined);
      });
      beforeExecutionEnd(context, () => this.update(true));
    }
    await this.update(true);
  }

  private started(call: SubExecution, execution: ObservedExecution): void {
    watches.set(execution.record, this);
    this.running.set(call, { ...execution, nodes: paidNodesOf(execution.workflow) });
    this.hasBudget ||= declaresBudget(execution.workflow.nodes);
  }

  private returned(call: SubExecution): void {
    const { findings, record } = this.watched;
    const { caller, execution, ids, isDetached } = call;
    const calls = callsOf(findings, caller);
    const run = Math.max(runsIn(record, caller).length, calls.runs + 1);
    const saved = new SavedCalls(planOf(this.context) !== undefined);
    if (!execution) {
      // After an error, n8n may have rejected the call before the sub-workflow started.
      if (!call.hasFailed) reportMissing(this.context, 'sub_executions');
      if (ids)
        this.read(async () => addNames(calls, await saved.ofCall(ids, labelOf(caller)), run));
    } else if (isDetached) {
      this.read(async () => addNames(calls, await saved.couldRunIn(execution.workflow), run));
    } else {
      const names = this.namesIn(call);
      this.running.delete(call);
      if (!execution.record.waitTill) addNames(calls, names, run);
      else calls.unread.push({ ...ids, names, pending: pendingNodes(execution.record) });
    }
  }

  private ran(node: string): void {
    const { findings, record, nodes } = this.watched;
    if (!nodes.callers.some(({ name }) => name === node)) return;
    if (this.observesCalls) callsOf(findings, node).runs = runsIn(record, node).length;
    else this.read(() => readUnobserved(findings, record, nodes));
  }

  private namesIn(call: SubExecution): string[] {
    const sub = this.running.get(call);
    return sub ? unmeteredIn(sub.record, sub.nodes).map((name) => labelOf(name, sub.workflow)) : [];
  }

  /** @param awaitsEarlier whether to wait also for a write that an earlier update has started */
  private async update(awaitsEarlier: boolean): Promise<void> {
    await this.reads;
    try {
      const names = this.compare();
      const change = this.readRedis && changeTo(this.watched.findings, names);
      if (change) {
        this.write(async (redis, tasks) => {
          if (await recordUnmetered(redis, tasks, change)) this.hasBudget = true;
        });
      }
      if (!this.writes || !(change || awaitsEarlier)) return;
      await withTimeout(WRITE_WAIT_MS, this.writes, () => new Error('Redis is unavailable'));
      // The write may have found an inherited budget.
      this.compare();
    } catch {
      // An error in n8n's hook would fail the execution.
    }
  }

  /** Brings the warnings up to date. @returns the names of all unmetered nodes */
  private compare(): string[] {
    const { workflow, record, nodes, findings, trigger, start } = this.watched;
    const own = unmeteredIn(record, nodes);
    const running = [...this.running.keys()];
    const callers = new Set([
      ...Object.keys(findings.calls),
      ...running.map(({ caller }) => caller),
    ]);
    const below = [...callers]
      .map((caller) => ({
        caller,
        names: [
          ...namesBelow(findings, record, caller),
          ...running.flatMap((call) => (call.caller === caller ? this.namesIn(call) : [])),
        ],
      }))
      .filter(({ names }) => names.length > 0);
    const affected = [...own, ...below.map(({ caller }) => caller)];
    for (const node of this.warned) if (!affected.includes(node)) withdrawWarning(record, node);
    if (this.hasBudget) {
      this.warned = affected;
      const remedy = (place: Place) => remedyFor(place, planOf(this.context), trigger);
      for (const node of own)
        warn(record, node, undefined, remedy(this.ranBefore.includes(node) ? start : 'observed'));
      for (const { caller, names } of below) warn(record, caller, names, remedy('sub_workflow'));
    }
    const within = start === 'sub_workflow' ? workflow : undefined;
    return [...own.map((name) => labelOf(name, within)), ...below.flatMap(({ names }) => names)];
  }

  /** Nothing observes the nodes that run between the resume and the next node of this package. */
  private async suspending(): Promise<void> {
    const { workflow, record, findings, trigger } = this.watched;
    const pending = pendingNodes(record);
    if (!trigger || workflow.nodes.some((node) => node.name === pending.waiting && isOwn(node)))
      return;
    const plan = planOf(this.context);
    const ahead = reachableNodes(workflow, pending, true);
    const paid = ahead.filter(isPaid).map(({ name }) => name);
    // n8n discards this run of the waiting node, so the warning is shown on the trigger.
    if (this.hasBudget && paid.length > 0)
      warn(record, trigger.name, paid, remedyFor('after_wait', plan, trigger));
    if (!Object.values(deletedExecutions(this.context)).includes(true)) return;
    const saved = new SavedCalls(plan !== undefined);
    const names = await saved.couldRun(ahead);
    for (const [caller, { unread }] of Object.entries(findings.calls)) {
      for (const call of unread) names.push(...(await saved.ofCall(call, labelOf(caller))));
    }
    const change = changeTo({ ...findings }, [...findings.recorded, ...names]);
    if (!change) return;
    const expected = { ...change, removed: [], day: undefined };
    this.write((redis, tasks) =>
      Promise.all(tasks.map((task) => expectUnmetered(redis, task, expected))),
    );
  }

  private read(operation: () => Promise<void>): void {
    this.reads = this.reads.then(operation).catch(() => undefined);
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
      await operation((use) => withRedis(settings, use), tasks);
    };
    const writes = run()
      .catch(() => undefined)
      .finally(() => this.writes === writes && (this.writes = undefined));
    this.writes = writes;
  }
}

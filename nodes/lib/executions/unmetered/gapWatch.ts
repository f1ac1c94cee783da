import type { IExecuteFunctions, INode, ISupplyDataFunctions } from 'n8n-workflow';

import {
  expectUnmetered,
  type LiveToken,
  MAX_UNMETERED,
  type WithRedis,
} from '../../../../src/internal';
import { readCallers } from '../../n8nInternals/otherExecutions/executionRecord';
import { deletedExecutions } from '../../n8nInternals/otherExecutions/savedExecution';
import type {
  ObservedExecution,
  SubExecution,
} from '../../n8nInternals/otherExecutions/subExecutions';
import { pendingNodes } from '../../n8nInternals/runData/nodeRuns';
import { canFollowExecution } from '../../n8nInternals/runningExecution/execution';
import { parentContext } from '../../n8nInternals/runningExecution/subNode';
import { planOf } from '../meteringPlan';
import { addNames, callsOf, FINDINGS, type UnmeteredFindings } from './findings';
import { endsTask, isPaid } from './paidNodes';
import { labelOf, type PaidNodes } from './paidRuns';
import { isOwn, reachableNodes } from './reachableNodes';
import { readUnobserved, SavedCalls } from './savedCalls';
import { remedyFor, warn, withdrawWarning } from './warnings';

/*
 * A gap is a part of a task in which no code of this package runs: after a Wait node, and in a sub-workflow that is
 * suspended or that nobody waits for. This folder finds the paid nodes of gaps in n8n's saved executions, or else lists
 * those that could run there.
 *
 * Only triggers before version 4, triggers without metering, and n8n before 2.30 leave gaps.
 */

type Context = IExecuteFunctions | ISupplyDataFunctions;

export interface WatchedExecution extends ObservedExecution {
  readonly nodes: PaidNodes;
  readonly findings: UnmeteredFindings;
  readonly trigger: INode | undefined;
}

interface Watch {
  hasBudget(): boolean;
  write(operation: (redis: WithRedis, tasks: LiveToken[]) => Promise<unknown>): void;
}

/** Adds the paid nodes of an execution's gaps to its findings. */
export class GapWatch {
  /** Nodes that could call a paid AI API in a gap. They are reported as unmetered as a precaution. */
  readonly unobservable: string[] = [];
  /** Serializes the reads of n8n's database. Never rejects. */
  reads: Promise<unknown> = Promise.resolve();
  private hasEndedTask = false;

  constructor(
    private readonly context: Context,
    private readonly watched: WatchedExecution,
    private readonly watch: Watch,
  ) {
    const { workflow, record, findings, trigger } = watched;
    // Before the execution was suspended, the trigger may have been given a warning about nodes that might run
    // unmetered. Remove that warning: after resuming, only nodes that actually ran are reported.
    if (trigger) withdrawWarning(record, trigger.name);
    delete findings.ahead;
    if (!canFollowExecution(context)) {
      const all = reachableNodes(workflow, { waiting: trigger?.name, next: [] }, false);
      this.read(async () => this.unobservable.push(...(await new SavedCalls(false).couldRun(all))));
    }
    this.readCalls();
  }

  /** Reads the sub-workflows that ran unobserved. */
  readCalls(): void {
    const { findings, record, nodes } = this.watched;
    this.read(() => readUnobserved(findings, record, nodes));
  }

  /** Called when a node of this package runs in the execution or in one of its sub-workflows. */
  joined(context: Context): void {
    if (!endsTask(context.getNode())) return;
    this.hasEndedTask = true;
    if (this.context.getMode() !== 'integrated') return;
    // This sub-workflow is about to end the task, but its callers have been unmonitored since they resumed from a
    // Wait node. n8n has not yet saved which of their nodes ran. Report every node that could have made an AI
    // request.
    this.read(async () => {
      for await (const { flow } of readCallers(parentContext(context))) {
        this.unobservable.push(...((flow[FINDINGS] as UnmeteredFindings | undefined)?.ahead ?? []));
      }
    });
  }

  /** Called after each node of the execution. */
  ran(): void {
    if (this.watched.record.waitTill) this.read(() => this.suspending());
  }

  /**
   * Called when the call of a sub-workflow has returned, but the sub-workflow's end was not observed.
   *
   * @param run the run number of the calling node
   * @param names the nodes that have run unmetered so far
   */
  lostSightOf(
    { caller, execution, ids, isDetached }: SubExecution,
    run: number,
    names: readonly string[],
  ): void {
    const calls = callsOf(this.watched.findings, caller);
    const saved = new SavedCalls(planOf(this.context) !== undefined);
    if (!execution) {
      if (ids)
        this.read(async () => addNames(calls, await saved.ofCall(ids, labelOf(caller)), run));
    } else if (isDetached) {
      this.read(async () => addNames(calls, await saved.couldRunIn(execution.workflow), run));
    } else {
      calls.unread.push({ ...ids, names, pending: pendingNodes(execution.record) });
    }
  }

  /**
   * Before the execution is suspended, records the nodes that could make unmetered AI requests after it resumes. This
   * must be done in advance, because monitoring restarts only when one of this package's nodes runs again.
   */
  private async suspending(): Promise<void> {
    const { workflow, record, findings, trigger } = this.watched;
    const pending = pendingNodes(record);
    const isOwnWait = workflow.nodes.some((node) => node.name === pending.waiting && isOwn(node));
    if (!trigger || isOwnWait) return;
    const plan = planOf(this.context);
    const ahead = reachableNodes(workflow, pending, true);
    const paid = ahead.filter(isPaid).map(({ name }) => name);
    findings.ahead = paid.map((name) => labelOf(name));
    if (this.watch.hasBudget() && paid.length > 0) {
      // Attach the warning about unmetered nodes to the trigger. On the node that suspends the execution it would be
      // lost, because n8n discards that node's current run.
      warn(record, trigger.name, paid, remedyFor('after_wait', plan, trigger));
    }
    // Normally the queue consumer finds the unmetered nodes afterwards, in the saved execution. That is impossible if
    // n8n does not save the execution or the task has already ended. In those cases, report every node that could make
    // an AI request.
    const { successes, errors } = deletedExecutions(this.context);
    if (!successes && !errors && !this.hasEndedTask) return;
    const saved = new SavedCalls(plan !== undefined);
    const names = await saved.couldRun(ahead);
    for (const [caller, { unread }] of Object.entries(findings.calls)) {
      for (const call of unread) names.push(...(await saved.ofCall(call, labelOf(caller))));
    }
    if (this.hasEndedTask && !findings.batch) return void this.unobservable.push(...names);
    if (names.length === 0) return;
    const added = [...new Set(names)].slice(0, MAX_UNMETERED);
    const change = { added, removed: [], workflow: findings.workflow, timeZone: findings.timeZone };
    this.watch.write((redis, tasks) =>
      Promise.all(tasks.map((task) => expectUnmetered(redis, task, change))),
    );
  }

  private read(operation: () => Promise<unknown>): void {
    this.reads = this.reads.then(operation).catch(() => undefined);
  }
}

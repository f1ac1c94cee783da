import type { NodeExecutionHint } from 'n8n-workflow';

import {
  type Amounts,
  DOLLAR,
  formatCost,
  formatDollars,
  getOrInsert,
} from '../../../src/internal';
import type { MeteringPlan, RequestCounts } from '../executions/meteringPlan';
import type { ExecutionRecord } from '../n8nInternals/otherExecutions/executionRecord';
import { moveHint, recordOf } from '../n8nInternals/runData/nodeRuns';
import { afterNode, executionKey } from '../n8nInternals/runningExecution/execution';
import { runningNode } from '../n8nInternals/runningExecution/workflowNodes';

/*
 * Sums up an execution's LLM requests in hints: one above the output of each agent, chain or other main node, and a
 * total above the trigger's. They are fed the amounts that are recorded in the task's `usage`.
 *
 * The hints are written to the execution's record, because n8n's own `addExecutionHints` loses them when a node fails
 * or retries, and repeats those of a sub-node on each of its runs.
 */

/** Shorter waits are mostly round trips to Redis. */
const MIN_WAIT_MS = 250;

const TOTAL = 'LLM requests of this execution: ';

const noCounts = (): RequestCounts => ({
  ...{ calls: 0, cost: 0, unpriced: 0, estimated: 0 },
  ...{ failed: 0, reused: 0, unsent: 0, waitedMs: 0 },
});

/** Counts the requests of one node towards the hints. */
export interface Tally {
  add(counts: Partial<RequestCounts>): void;
  /** Counts the time until `waiting` settles. Time in which several requests wait counts once. */
  timed<T>(waiting: Promise<T>): Promise<T>;
}

/** The amounts of a request or a report that hints show. */
export const countsOf = ({ calls, cost, unpriced, estimated }: Amounts) =>
  ({ calls, cost, unpriced, estimated }) satisfies Partial<RequestCounts>;

/** The requests of a main node's current run. */
interface NodeRun {
  readonly counts: RequestCounts;
  /** Updated in place: n8n reads the message only when it saves the execution. */
  readonly hint: NodeExecutionHint;
  /** The names of the nodes that sent the requests, such as the models of an agent. */
  readonly senders: Set<string>;
  waiters: number;
  waitingSince: number;
}

/** The hints of an execution and its sub-workflows. */
export class RequestHints {
  /** The runs in progress, by execution and node name. */
  private readonly runs = new WeakMap<object, Map<string, NodeRun>>();
  private readonly total = newHint();
  /** The record of the execution that has the trigger. Unknown in a sub-workflow that was resumed on its own. */
  private record: ExecutionRecord | undefined;

  constructor(private readonly plan: MeteringPlan) {}

  /** Shows the total in this execution. */
  showTotalIn(context: object): void {
    this.record = recordOf(context);
  }

  /** @param sender the name of the node that makes the requests */
  tallyOf(context: object, sender: string): Tally {
    const add = (run: NodeRun, counts: Partial<RequestCounts>) => {
      // The total is part of the plan, which survives a Wait node.
      const total = (this.plan.counts ??= noCounts());
      for (const [name, count] of Object.entries(counts) as [keyof RequestCounts, number][]) {
        run.counts[name] += count;
        total[name] += count;
      }
      run.hint.message = `Metered by "${this.plan.trigger}": ${describeRun(run.counts)}`;
      this.total.message = TOTAL + describe(`${total.calls} sent`, total);
      if (this.record) moveHint(this.record, this.total, this.plan.trigger, TOTAL);
    };
    return {
      add: (counts) => add(this.runOf(context, sender), counts),
      timed: async (waiting) => {
        const run = this.runOf(context, sender);
        if (run.waiters++ === 0) run.waitingSince = performance.now();
        try {
          return await waiting;
        } finally {
          const waitedMs = performance.now() - run.waitingSince;
          if (--run.waiters === 0 && waitedMs >= MIN_WAIT_MS) add(run, { waitedMs });
        }
      },
    };
  }

  private runOf(context: object, sender: string): NodeRun {
    const runs = this.runsOf(context);
    const name = runningNode(context)?.name ?? sender;
    const run = getOrInsert(runs, name, () => ({
      ...{ counts: noCounts(), hint: newHint(), senders: new Set<string>() },
      ...{ waiters: 0, waitingSince: 0 },
    }));
    run.senders.add(sender);
    return run;
  }

  private runsOf(context: object): Map<string, NodeRun> {
    const key = executionKey(context) ?? {};
    const known = this.runs.get(key);
    if (known) return known;
    const runs = new Map<string, NodeRun>();
    this.runs.set(key, runs);
    const record = recordOf(context);
    afterNode(context, (node) => {
      // n8n records the run of an agent only after its last step. Until then, its model shows the hint, in case a tool
      // ends the execution first.
      for (const [name, { hint, senders }] of runs) {
        if (record && hint.message && (name === node || senders.has(node)))
          moveHint(record, hint, node);
      }
      runs.delete(node);
      return Promise.resolve();
    });
    return runs;
  }
}

const newHint = (): NodeExecutionHint => ({ message: '', type: 'info', location: 'outputPane' });

function describeRun(counts: RequestCounts): string {
  const { calls, cost } = counts;
  // Only Report Usage changes the cost without a request.
  if (calls === 0 && cost !== 0) {
    return `corrects the cost of earlier LLM requests by ${formatDollars(cost / DOLLAR)}`;
  }
  return describe(`${calls} LLM ${calls === 1 ? 'request' : 'requests'}`, counts);
}

function describe(sent: string, counts: RequestCounts): string {
  const { calls, cost, unpriced, estimated, failed, reused, unsent, waitedMs } = counts;
  const parts = [
    failed > 0 ? `${sent} (${failed} failed)` : sent,
    calls > unpriced &&
      formatCost({
        cost_usd: cost / DOLLAR,
        unpriced_calls: unpriced,
        ...(estimated > 0 && { is_estimated: true }),
      }),
    estimated > 0 && `${estimated} estimated`,
    unpriced > 0 && `${unpriced} without a price`,
    reused > 0 && `${reused} reused from an earlier attempt`,
    unsent > 0 && `${unsent} held back and not sent`,
    waitedMs >= 1000 && `waited ${Math.round(waitedMs / 1000)} s`,
  ];
  return parts.filter(Boolean).join(', ');
}

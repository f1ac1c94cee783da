import type { IExecuteFunctions, INode } from 'n8n-workflow';

import {
  describeReason,
  dropDependent,
  forgetWorker,
  type Journal,
  type LiveToken,
  type NodeOutcome,
  REPORT_WAIT_MS,
  reportOutcomeWithRetry,
  retryWhileUnavailable,
  START_OVER,
  type StartReason,
  type Step,
  type WithRedis,
} from '../../../src/internal';
import { failExecution } from '../executions/failExecution';
import { nodeError } from '../forms/errors';
import { endWithError } from '../n8nInternals/runningExecution/workflowNodes';
import { decodeResult, type StepResult, type Swarm } from './results';

/** The trigger's settings and item, as plain data that survives a Wait node. */
export interface AttemptSettings {
  /** The `nameKeyOf` of each node that is safe to repeat. */
  readonly repeatable: readonly string[];
  /** Whether the attempt ends when an agent's tool is refused for a rate limit. */
  readonly waitsForTools: boolean;
  /** Whether the journal follows the task into its sub-workflows, and past a wait. */
  readonly follows: boolean;
  /** What it takes to read the trigger's credential again: its ID, never its data. */
  readonly trigger: Pick<INode, 'name' | 'type' | 'typeVersion' | 'credentials'>;
  readonly swarm: Swarm;
}

/** How long a finished read or LLM step may stay unsaved, in ms. A shorter execution then stores nothing. */
const SAVE_DELAY_MS = 1000;
/** How long an attempt that has lost to an earlier one waits before it looks again, in ms. */
const YIELD_MS = 30_000;

/** The state that an attempt shares between its execution and the sub-workflows in the same process. */
export class Attempt {
  /** Whether a step has had another output than in the earlier attempt. */
  hasDiverged = false;
  /** Whether a step that may cost money has run, so that Report Usage has something new to report. */
  mayHavePaid = false;
  /** Whether anything has happened that can fail the task although its execution succeeds. */
  mayFail = false;
  /** The finished writes whose nodes were removed. Until the failed step is reached, any new write may replace them. */
  readonly orphans: Step[] = [];
  /** The values that Remove Duplicates has let through in earlier attempts, and not yet in this one. */
  readonly readmittable: Set<string>;
  private timer: NodeJS.Timeout | undefined;

  constructor(
    readonly journal: Journal,
    readonly settings: AttemptSettings,
    readonly token: LiveToken,
    private readonly withRedis: WithRedis,
    readmittable: readonly string[],
  ) {
    this.readmittable = new Set(readmittable);
  }

  /** Whether a finished write must not be repeated, even after a crash or an edit. */
  get protectsWrites(): boolean {
    return this.journal.head.rule === 'last_write';
  }

  /** Keeps a later run of the task's list from taking this attempt's result for one of the current worker. */
  async forgetWorker(): Promise<void> {
    const forget = () => this.withRedis((redis) => forgetWorker(redis, this.token));
    await retryWhileUnavailable(forget, { limitMs: REPORT_WAIT_MS });
  }

  /** Returns undefined if the journal was too full for the step's result. */
  resultOf(step: Step): StepResult | undefined {
    this.journal.complete(step);
    return step.result === undefined ? undefined : decodeResult(step.result, this.settings.swarm);
  }

  diverge(): void {
    if (!this.hasDiverged) dropDependent(this.journal.steps);
    this.hasDiverged = true;
  }

  forgetOrphans(): void {
    for (const step of this.orphans.splice(0)) this.journal.steps.drop(step);
  }

  saveSoon(): void {
    if (!this.protectsWrites) return;
    this.timer ??= setTimeout(() => {
      this.timer = undefined;
      void this.journal.save();
    }, SAVE_DELAY_MS).unref();
  }

  cancelSave(): void {
    clearTimeout(this.timer);
    this.timer = undefined;
  }

  /** Dead-letters the task, because going on would repeat a write. Returns the error for the node to throw. */
  refuse(context: IExecuteFunctions, write: Step, reason: StartReason): Promise<Error> {
    const remedy = `If "${write.node}" may run again, ${START_OVER}, or add it to Nodes That Are Safe to Repeat.`;
    const message = `The task cannot continue without repeating "${write.node}", because ${describeReason(reason)}. ${remedy}`;
    return this.end(context, { kind: 'dead_letter', reason: 'cannot_continue', message });
  }

  /** Ends this attempt in favour of another one that still runs. The task runs again in case that one fails. */
  giveWay(context: IExecuteFunctions, withinMs = YIELD_MS): Promise<Error> {
    const message = 'Another attempt of this task has reached its next write first';
    const afterMs = Math.min(withinMs, YIELD_MS);
    return this.end(context, {
      kind: 'retry_later',
      afterMs,
      counts: false,
      isFree: true,
      message,
    });
  }

  private async end(
    context: IExecuteFunctions,
    outcome: NodeOutcome & { readonly message: string },
  ): Promise<Error> {
    const node = context.getNode();
    const error = nodeError(node, { message: outcome.message });
    // The report is refused if the task has ended, or if this is the attempt that has timed out.
    await reportOutcomeWithRetry(this.withRedis, this.token, { ...outcome, isFinal: true }).catch(
      () => undefined,
    );
    endWithError(context, node.name);
    await failExecution(context, error);
    return error;
  }
}

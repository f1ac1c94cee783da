import { randomUUID } from 'node:crypto';

import type { Job } from '../../../base/core/jobs';
import { currentTime, HOUR_MS } from '../../../base/core/time';
import { textIn } from '../../../base/core/values/text';
import type { EmitEvent } from '../../../base/domain/events';
import type { RetryLater, RunError, RunResult, TaskOutcome } from '../../../base/domain/outcome';
import type { Leased, Task } from '../../../base/domain/task';
import { MAX_QUOTA_WAIT_MS, type QuotaVerdict } from '../../../base/domain/waits';
import { heldBacklogOf } from '../../../base/messages/backlogKey';
import { conversationHeaderOf } from '../../../base/messages/conversation';
import { noteHold, readAwaiting } from '../../groups/holdNotes';
import { requestTrial } from '../../queues/controls';
import { describeHold, wordingOfHolds } from '../../queues/holdWording';
import {
  type HoldCause,
  isQuota,
  QueueHolds,
  readHoldOf,
  spentQuotaOf,
  WHOLE_QUEUE,
} from '../../queues/queueHolds';
import { ownerOf } from '../../tasks/cancel/rule';
import { patienceUntil } from '../../tasks/lifecycle/heldChildren';
import { HeldTasks, type HeldTasksOptions } from '../../tasks/lifecycle/heldTasks';
import type { Requeue } from './exits';
import { PASS, type GateVerdict } from './gate';
import { RENEWAL } from './holdTimes';
import type { Limit, PermitReply, PermitRequest } from './limit';
import type { Demand } from './scheduler/entry';
import type { Permit, Ticket } from './ticket';

export interface HoldGateOptions extends Omit<HeldTasksOptions, 'holds' | 'outlastsDeadline'> {
  readonly queue: string;
  readonly emit: EmitEvent;
}

const PUBLICATIONS_MS = 3000;

const lineOf = (scope: string): string => `budget:${scope}`;

/** A person waits for the reply in a conversation, so its task fails at once instead of being held. */
const isOfConversation = ({ delivery }: Task): boolean => conversationHeaderOf(delivery) !== '';

const passesTrial = (result: RunResult): boolean =>
  result.kind === 'complete' || (result.kind === 'ended' && !('error' in result.end));

/** Makes tasks wait while a spent budget or daily quota holds their queue or tenant. `queueHolds.ts` describes a hold's life. */
export class HoldGate implements Limit {
  readonly tasks: HeldTasks;
  private readonly holds: QueueHolds;
  private readonly trials = new Set<Ticket>();
  private hasStarted = false;

  constructor(private readonly options: HoldGateOptions) {
    this.holds = new QueueHolds(options.redis, options.queueId);
    this.tasks = new HeldTasks({
      ...options,
      holds: this.holds,
      outlastsDeadline: async (hold) => {
        if (await this.holds.markLate(hold)) this.warn(hold, true);
      },
    });
  }

  /** Reads the holds, and asks for a trial, because the trigger may have been published with a new limit. Idempotent. */
  async start(): Promise<void> {
    if (this.hasStarted) return;
    await requestTrial(this.options.redis, this.options.queueId);
    await this.load();
    this.hasStarted = true;
  }

  /** @param wake makes the first task of a line ask again */
  job(wake: (line: string) => void): Job {
    return {
      everyMs: HOUR_MS,
      subscribe: () =>
        this.holds.listen((scope) => {
          this.tasks.isInUse = true;
          // Another task may have been rejected while the trial waits for a later limit.
          for (const trial of this.trials)
            if (this.scopesOf(trial.task).includes(scope)) this.trials.delete(trial);
          wake(lineOf(scope));
        }),
      run: async () => {
        await this.load();
        await this.tasks.renew();
      },
    };
  }

  /** Asks for a trial when the workflow is published. It looks only during a hold, because it reads n8n's database. */
  publicationsJob(wasPublished: () => Promise<boolean>): Job {
    const { redis, queueId, waitForRedis } = this.options;
    return {
      everyMs: PUBLICATIONS_MS,
      run: async ({ signal }) => {
        if (this.holds.isEmpty || !(await wasPublished())) return;
        await waitForRedis(() => requestTrial(redis, queueId), signal);
      },
    };
  }

  /** Begins a hold if a budget has rejected the task. Returns the outcome with which to settle the task. */
  async postponed(task: Task, outcome: RetryLater): Promise<TaskOutcome> {
    const { message, isFree, needsSlot } = outcome;
    if (!outcome.spent)
      return isFree && !needsSlot ? await this.waitsAlone(task, outcome) : outcome;
    if (isOfConversation(task)) return { kind: 'dead_letter', reason: 'budget_exceeded', message };
    const spent = { ...outcome.spent, tenant: textIn(outcome.spent.tenant) ?? WHOLE_QUEUE };
    // A model node may charge a tenant that the message does not name. That tenant's tasks cannot be recognised here.
    if (![WHOLE_QUEUE, ownerOf(task).tenant].includes(spent.tenant))
      return await this.waitsAlone(task, outcome);
    await this.hold(spent);
    return { ...outcome, afterMs: RENEWAL.delayMs };
  }

  /** Begins a hold for a daily quota that has failed the task. Returns undefined if the task is to be snoozed. */
  async reachedQuota(
    { task, lease, attemptInfo }: Leased & { readonly task: Task },
    error: RunError,
  ): Promise<QuotaVerdict | undefined> {
    const { redis, queueId, waitForRedis } = this.options;
    const spent = spentQuotaOf(error, ownerOf(task).tenant, lease.fence);
    if (isOfConversation(task)) return { kind: 'cannot_wait', cause: describeHold(spent) };
    const known = await waitForRedis(() => readHoldOf(redis, queueId, spent.tenant));
    // The hold stays on trial, so that the backlog meets the snooze limits one task at a time.
    if (known && isQuota(known) && currentTime() - known.since > MAX_QUOTA_WAIT_MS)
      return undefined;
    await this.hold(spent);
    if (attemptInfo.ageMs > MAX_QUOTA_WAIT_MS) return undefined;
    return { kind: 'held', delayMs: RENEWAL.delayMs };
  }

  /** Names the budget or quota that holds a task, if any. */
  async readCause(task: Task): Promise<string | undefined> {
    const { redis, queueId, waitForRedis } = this.options;
    if (this.scopesOf(task).length === 0) return undefined;
    const hold = await waitForRedis(() => readHoldOf(redis, queueId, ownerOf(task).tenant));
    return hold && describeHold(hold);
  }

  demandOf(task: Task): Demand | undefined {
    const [scope] = this.scopesOf(task);
    // A redelivery may have an outcome to settle, and an overdue task is dead-lettered. Both need the lease.
    if (scope === undefined || task.delivery.redelivered) return undefined;
    if ((task.deadline ?? Infinity) <= currentTime()) return undefined;
    const [line, backlogKey] = [lineOf(scope), heldBacklogOf(task, scope)];
    return {
      wait: 'budget',
      line,
      backlogKey,
      atOnce: Infinity,
      takesSlot: true,
      hasOwnBacklog: true,
    };
  }

  async acquire(ticket: Ticket, { ended }: PermitRequest): Promise<PermitReply> {
    const { task, signal, demand } = ticket;
    const scopes = this.scopesOf(task);
    const [scope] = scopes;
    const free = { kind: 'granted', permit: { end: ended } } as const;
    // If another hold applies by now, the task must not block this line. `confirm` sends it to the other one.
    if (scope === undefined || lineOf(scope) !== demand?.line) return free;
    const trial = randomUUID();
    const claim = () => this.holds.claimTrial(scopes, trial);
    if (!(await this.options.waitForRedis(claim, signal))) return { kind: 'refused', waitMs: 0 };
    if (this.scopesOf(task).length === 0) return free;
    return { kind: 'granted', permit: this.beginTrial(ticket, scopes, trial, ended) };
  }

  recordWait(task: Task): void {
    this.tasks.add(task);
  }

  /** The gate for a leased task, which may have arrived before its hold began. It returns to wait in line. */
  confirm(ticket: Ticket): GateVerdict<Requeue> {
    const [scope] = this.scopesOf(ticket.task);
    if (scope === undefined || this.trials.has(ticket)) return PASS;
    ticket.backlogKey = heldBacklogOf(ticket.task, scope);
    return RENEWAL;
  }

  private async hold(cause: HoldCause): Promise<void> {
    if (await this.options.waitForRedis(() => this.holds.hold(cause))) this.warn(cause);
  }

  private warn(cause: HoldCause, outlastsDeadline = false): void {
    const { text, detail, hint } = wordingOfHolds(this.options.queue, [
      { ...cause, outlastsDeadline },
    ]);
    this.options.emit('budget_hold', { text: `${text} ${detail} ${hint}` });
  }

  /** Handles a task that a budget postpones until the next day without a hold. A waiting caller cannot wait that long. */
  private async waitsAlone({ child, replays }: Task, outcome: RetryLater): Promise<TaskOutcome> {
    const { redis, waitForRedis } = this.options;
    const { message, afterMs = 0 } = outcome;
    if (!child || replays !== undefined) return outcome;
    const awaiting = await waitForRedis(() => readAwaiting(redis, child));
    await waitForRedis(() => noteHold(redis, child, awaiting, `${message}.`));
    const fails = awaiting.failsIfHeld && currentTime() + afterMs > patienceUntil(awaiting);
    return fails ? { kind: 'dead_letter', reason: 'budget_exceeded', message } : outcome;
  }

  private scopesOf(task: Task): string[] {
    if (this.holds.isEmpty || isOfConversation(task)) return [];
    return this.holds.scopesOf(ownerOf(task).tenant);
  }

  private async load(): Promise<void> {
    await this.holds.load();
    await this.tasks.load();
  }

  private beginTrial(ticket: Ticket, scopes: string[], trial: string, ended: () => void): Permit {
    let hasPassed = false;
    this.trials.add(ticket);
    return {
      ran: (result) => void (hasPassed = passesTrial(result)),
      end: () => {
        this.trials.delete(ticket);
        // If this fails, the trial passes when its time is up.
        void this.holds.endTrial(scopes, trial, hasPassed).then(ended, ended);
      },
    };
  }
}

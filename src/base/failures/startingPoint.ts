import { DAY_MS } from '../core/time';
import { MAX_QUOTA_WAIT_MS } from '../domain/waits';
import type { Obstacle } from './classify';

/*
 * Chooses how far a later attempt of a task goes back. `engine/tasks/steps/plan.ts` applies the choice to the task's
 * steps.
 *
 * | the previous attempt | Last Write | Failed Node |
 * |---|---|---|
 * | met an outage or a limit | failed node | failed node |
 * | crashed or timed out | failed node | trigger |
 * | had any other error | last write | trigger |
 * | was ended by the workflow | trigger | trigger |
 */

/** The choices of Retry From. */
export const RETRY_FROM = ['last_write', 'failed_node', 'trigger'] as const;
export type RetryFrom = (typeof RETRY_FROM)[number];

/** Whether a replayed task keeps its finished steps. */
export const REPLAY_STARTS = ['continue', 'start_over'] as const;
export type ReplayStart = (typeof REPLAY_STARTS)[number];

/** The reasons for each start. The names are stored in the task's history. */
const REASONS = {
  unavailable: 'a service was unavailable',
  busy: 'a service was busy',
  held: 'a budget, a missing n8n slot or an earlier attempt held the task up',
  quota: "a service's daily quota held the task up",
  crash: 'the previous attempt crashed',
  timeout: 'the previous attempt timed out',
  outdated: 'a link or token in the output of an earlier node may have expired',

  batch: 'the execution has several tasks',
  replay: 'the task was replayed',
  asked: 'the workflow ended the previous attempt itself',
  reported: 'the workflow handled the error itself',
  other_error:
    "the previous attempt did not end with a service error, so an earlier node's output may be the cause",
  unauthorized: 'a login was rejected again, and an earlier node may have to fetch a new token',
  expired: 'the previous attempt is more than a day old',
  no_record: 'neither Redis nor n8n has the steps of the previous attempt',
  missing_internal: 'this n8n version lacks an internal that is needed to continue',
  no_history: "the task's history could not be read or written",
  other_task: "n8n's record of the previous execution is not of this task alone",
  other_content: "the task's content has changed",
  other_items: 'a node has got other items than those that it had finished',
  other_request: 'the request for a finished item now has another method, host or path',
  lost_file: 'n8n has deleted a file of the previous execution',
  other_version: 'another version of the workflow was published',
  no_failed_node: 'the previous execution did not end at the node whose request failed',
  resume_url: 'an earlier node may have sent the resume URL of the previous execution',
  attempt_branch: 'an earlier node chooses its branch by the attempt',
  unsaved_state:
    'later nodes may need static data, a Simple Vector Store or local files, which n8n does not save with an execution',
  execution_id:
    "nodes before and after the failure use $execution.id, which differs in each attempt. Use the task's ID instead",
} as const;

export type StartReason = keyof typeof REASONS;

/** Why a journal lacks steps. The names are stored in the task's history. */
const GAPS = {
  missing: 'the journal of steps is missing',
  unreadable: 'the journal of steps cannot be read',
  full: 'the journal of steps or Redis was full',
  not_stored: 'Store Input is off',
  not_followed: 'the steps after a wait were not recorded',
} as const;

export type Gap = keyof typeof GAPS;

export type StartingPoint = (
  | { readonly from: 'trigger' }
  | {
      readonly from: 'failed_node';
      /** The first node that runs again, or with `is_after` the last that is kept. */
      readonly node: string;
      readonly is_after?: true | undefined;
      /** The execution of the previous attempt. */
      readonly execution: string;
      /** The last finished write that is kept. */
      readonly kept_write?: string | undefined;
      /** Whether a read is kept, whose output can be outdated. */
      readonly kept_reads?: true | undefined;
    }
) & {
  readonly reason: StartReason;
  /** Set if finished steps may run again, because they are unknown. */
  readonly may_repeat?: Gap | undefined;
};

/** Whether a rejected login came from an n8n credential, or from a parameter that an earlier node may have filled. */
export type RejectedLogin = 'credential' | 'parameter';

/** How an earlier attempt ended, according to the task's history. */
export interface EarlierAttempt {
  readonly ageMs: number;
  /** When it got its lease, as Unix time in ms by Redis's clock. */
  readonly leasedAt?: number | undefined;
  /** Set if it ended without an error of a node. */
  readonly cutOffBy?: 'crash' | 'timeout' | undefined;
  /** Whether Task: Fail, Retry Later or Dead-Letter ended it. */
  readonly asked?: true | undefined;
  readonly obstacle?: Obstacle | undefined;
  readonly status?: number | undefined;
  readonly login?: RejectedLogin | undefined;
  readonly execution?: string | undefined;
  /** Set if it ended as a dead letter. */
  readonly reason?: string | undefined;
  readonly start?: StartingPoint | undefined;
}

export interface Situation {
  readonly rule: Exclude<RetryFrom, 'trigger'>;
  /** Set in the first attempt after a replay. */
  readonly replay?: ReplayStart | undefined;
  /** The attempt whose steps are known. */
  readonly previous: EarlierAttempt;
  /** All attempts since the task was sent or replayed. */
  readonly earlier: readonly EarlierAttempt[];
  /** Whether the workflow has asked to start over since then, also with Stop and Error. */
  readonly isAsked: boolean;
  /** Whether the failed node calls no service. It can then only have quoted the error of an earlier node. */
  readonly onlyQuotes: boolean;
  readonly hasOtherContent: boolean;
}

export interface Choice {
  readonly depth: RetryFrom;
  /** `outdated` also repeats the reads that the failed node may depend on. */
  readonly reason: StartReason;
}

export function chooseDepth(situation: Situation): Choice {
  const { rule, replay, previous, isAsked } = situation;
  if (replay === 'start_over') return { depth: 'trigger', reason: 'replay' };
  const cause = causeOf(situation);
  if (rule === 'failed_node') {
    if (previous.cutOffBy === 'crash') return { depth: 'trigger', reason: 'crash' };
    if (previous.cutOffBy) return { depth: 'trigger', reason: 'other_error' };
    if (cause.depth === 'last_write') return { ...cause, depth: 'trigger' };
    if (mayNeedToken(previous) && situation.earlier.filter(mayNeedToken).length > 1)
      return { depth: 'trigger', reason: 'unauthorized' };
  }
  if (!replay) return isAsked ? { depth: 'trigger', reason: 'asked' } : cause;
  return cause.reason === 'outdated' ? cause : { ...cause, reason: 'replay' };
}

/** Continues at the failed node only if nothing suggests that the output of the earlier nodes is wrong. */
function causeOf({ previous, onlyQuotes, hasOtherContent }: Situation): Choice {
  const { cutOffBy, obstacle, ageMs, status, start } = previous;
  const doubt = (reason: StartReason): Choice => ({ depth: 'last_write', reason });
  const isOutdated = mayNeedToken(previous) || mayBeOutdated(status, start);
  const reason = cutOffBy ?? (isOutdated ? 'outdated' : obstacle);
  if (obstacle === 'reported') return doubt(obstacle);
  if (!reason) return doubt('other_error');
  // The wait for a daily quota often takes a little more than a day, and the backlog adds to that.
  if (ageMs > (obstacle === 'quota' ? MAX_QUOTA_WAIT_MS : DAY_MS)) return doubt('expired');
  if (hasOtherContent) return doubt('other_content');
  if (onlyQuotes && !cutOffBy && obstacle !== 'held') return doubt('no_failed_node');
  return { depth: 'failed_node', reason };
}

/**
 * No earlier node can renew a credential, so repeating one would not help. Release 1.3.0 stored no `login`.
 *
 * @compat 1.3.0 data
 */
const mayNeedToken = ({ login, status }: Pick<EarlierAttempt, 'login' | 'status'>): boolean =>
  login ? login === 'parameter' : status === 401;

/** The HTTP statuses with which servers refuse a signed URL or a download link that has expired. */
const EXPIRED_STATUSES = [403, 404, 410];

/** Whether an attempt may have failed only because it used the output of a read from an earlier attempt. */
export const mayBeOutdated = (status = 0, start: StartingPoint | undefined): boolean =>
  EXPIRED_STATUSES.includes(status) &&
  start?.from === 'failed_node' &&
  start.kept_reads === true &&
  start.reason !== 'outdated';

export const atTrigger = (reason: StartReason): StartingPoint => ({ from: 'trigger', reason });

export const describeReason = (reason: StartReason): string =>
  // A later release may store other reasons.
  REASONS[reason] ?? reason;

export const describeGap = (gap: Gap): string => GAPS[gap] ?? gap;

/** Says where an attempt started and why, in words that can follow "This attempt". */
export function describeStart(start: StartingPoint): string {
  const place =
    start.from === 'trigger'
      ? 'started at the trigger'
      : `continued ${start.is_after ? 'after' : 'at'} "${start.node}" with the data of execution ${start.execution}`;
  const gap = start.may_repeat;
  const warning = gap ? `. Finished steps may repeat, because ${describeGap(gap)}` : '';
  return `${place}, because ${describeReason(start.reason)}${warning}`;
}

/** The remedy for a task that cannot succeed with the steps that it keeps. */
export const START_OVER = 'replay the task from the start';

import { DAY_MS } from '../core/time';
import type { LiveToken } from '../domain/task';
import { MAX_QUOTA_WAIT_MS } from '../domain/waits';
import type { Obstacle } from './classify';

/*
 * Chooses where a later attempt of a task starts. It continues at the failed node only if nothing suggests that the
 * output of the earlier nodes is wrong or outdated. A needless start at the trigger repeats work, whereas a wrong
 * continuation gives a wrong result.
 */

/** The reasons for each start. The names are stored in the task's history. */
const REASONS = {
  unavailable: 'a service was unavailable',
  busy: 'a service was busy',
  held: 'a budget or a missing n8n slot held the task up',
  quota: "a service's daily quota held the task up",

  batch: 'the execution has several tasks',
  replay: 'the task was replayed',
  crash: 'the previous attempt crashed',
  reported: 'the workflow handled the error itself',
  other_error:
    "the previous attempt did not end with a service error, so an earlier node's output may be the cause",
  unauthorized: 'a login was rejected again, and an earlier node may have to fetch a new token',
  expired: 'the previous attempt is more than a day old',
  no_record:
    'n8n has no record of the previous execution. Check that the workflow saves its executions',
  missing_internal: 'this n8n version lacks an internal that is needed to continue',
  no_history: "the task's history could not be read or written",
  other_task: "n8n's record of the previous execution is not of this task alone",
  other_content: "the task's content has changed",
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

export type StartingPoint =
  | { readonly from: 'trigger'; readonly reason: StartReason }
  /** `execution` is the execution whose output is restored. */
  | {
      readonly from: 'failed_node';
      readonly reason: StartReason;
      readonly node: string;
      readonly execution: string;
    };

/** Whether a rejected login came from an n8n credential, or from a parameter that an earlier node may have filled. */
export type RejectedLogin = 'credential' | 'parameter';

/** How an earlier attempt ended, according to the task's history. */
export interface EarlierAttempt {
  readonly ageMs: number;
  readonly hasCrashed: boolean;
  readonly obstacle?: Obstacle | undefined;
  readonly status?: number | undefined;
  readonly login?: RejectedLogin | undefined;
  readonly execution?: string | undefined;
}

/** What an execution runs. */
export interface RunIdentity {
  readonly tasks: readonly LiveToken[];
  /** Digests of the workflow and of the trigger's item. Unknown for an execution that was not meant to be continued. */
  readonly workflow?: string | undefined;
  readonly content?: string | undefined;
}

/** n8n's record of the previous execution. */
export interface PreviousRun extends RunIdentity {
  /** Undefined if no node can run again in place. */
  readonly failed?: FailedNode | undefined;
}

export interface FailedNode {
  readonly name: string;
  /** When its failed run started, as Unix time in ms by n8n's clock. What happened until then is not repeated. */
  readonly startedAt: number;
  /** Whether a budget or a missing slot can have caused its failure. */
  readonly isInterrupted: boolean;
  /** Why the output of the earlier nodes holds only for the previous attempt, if so. */
  readonly outdatedBy?:
    'resume_url' | 'attempt_branch' | 'unsaved_state' | 'execution_id' | undefined;
}

/** @param earlier the attempts since the task was sent or replayed, oldest first */
export function chooseStartingPoint(
  current: RunIdentity,
  earlier: readonly EarlierAttempt[],
  record: PreviousRun | 'no_record' | 'missing_internal',
): StartingPoint {
  const last = earlier.at(-1);
  if (current.tasks.length > 1) return atTrigger('batch');
  if (!last) return atTrigger('replay');
  const { obstacle, execution } = last;
  if (last.hasCrashed) return atTrigger('crash');
  if (!obstacle) return atTrigger('other_error');
  if (obstacle === 'reported') return atTrigger(obstacle);
  if (mayNeedToken(last) && earlier.filter(mayNeedToken).length > 1)
    return atTrigger('unauthorized');
  // The wait for a daily quota often takes a little more than a day, and the backlog adds to that.
  if (last.ageMs > (obstacle === 'quota' ? MAX_QUOTA_WAIT_MS : DAY_MS)) return atTrigger('expired');
  if (execution === undefined) return atTrigger('no_record');
  if (typeof record === 'string') return atTrigger(record);
  if (!isOfSameTask(record, current)) return atTrigger('other_task');
  if (record.workflow !== current.workflow) return atTrigger('other_version');
  if (record.content !== current.content) return atTrigger('other_content');
  const { failed } = record;
  if (!failed || (obstacle === 'held' && !failed.isInterrupted)) return atTrigger('no_failed_node');
  if (failed.outdatedBy) return atTrigger(failed.outdatedBy);
  return { from: 'failed_node', reason: obstacle, node: failed.name, execution };
}

export const atTrigger = (reason: StartReason): StartingPoint => ({ from: 'trigger', reason });

/**
 * No earlier node can renew a credential, so starting over would only repeat its writes at every trial of an outage.
 * Release 1.3.0 stored no `login`.
 *
 * @compat 1.3.0 data
 */
const mayNeedToken = ({ login, status }: EarlierAttempt): boolean =>
  login ? login === 'parameter' : status === 401;

/** An execution ID proves nothing: another installation, or a restored database, uses the same IDs. */
function isOfSameTask(
  { tasks: [saved, ...others] }: RunIdentity,
  { tasks: [own] }: RunIdentity,
): boolean {
  if (!saved || !own || others.length > 0) return false;
  const isSame = (['queueId', 'key', 'fingerprint'] as const).every(
    (name) => saved[name] === own[name],
  );
  // A fencing token is a time in microseconds. An older one belongs to an earlier task with the same key.
  return isSame && saved.fence >= 1000 * (own.since ?? Infinity) && saved.fence < own.fence;
}

/** Says where an attempt started and why, in words that can follow "This attempt". */
export function describeStart(start: StartingPoint): string {
  const place =
    start.from === 'trigger'
      ? 'started at the trigger'
      : `continued at "${start.node}" with the data of execution ${start.execution}`;
  // A later release may store other reasons.
  return `${place}, because ${REASONS[start.reason] ?? start.reason}`;
}

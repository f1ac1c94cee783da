import type { Wording } from '../../../base/domain/wording';
import type { CauseCount } from '../../../base/failures/classify';
import type { Snapshot } from '../snapshot';
import type { Thresholds } from './thresholds';

/** Most urgent first: `critical` stops tasks from running, `error` means that tasks have failed, `warning` delays them. */
export const SEVERITIES = ['critical', 'error', 'warning'] as const;

/** An entry of the catalogue: how to detect one kind of problem, and how each interface names it. */
export interface ProblemKind {
  readonly severity: (typeof SEVERITIES)[number];
  readonly of: Subject['of'];
  /** When the problem is present, for the monitor's form, the metric's help text and the manual. */
  readonly description: string;
  /** Set if the problem can raise an alert. `label` is its choice in the form, and `unit` that of `value`. */
  readonly alert?: { readonly label: string; readonly unit?: string };
  /** A gauge of how many such problems are present, or of their `value`. A name with `queue_` gets a sample per queue. */
  readonly metric?: { readonly name: string; readonly isValue?: true };
  /** The finding of `agent-swarm doctor`. A `problem` makes it exit with 1. */
  readonly doctor?: {
    readonly level: 'problem' | 'warning';
    readonly check: string;
    readonly source?: string;
  };
  /** The status of a queue that has this problem. */
  readonly queueStatus?: string;
  /** Returns a result for each subject. Has no side effects. */
  rule(context: RuleContext): SubjectResult[];
  /** The text that resolves an alert whose subject the rule no longer returns. By default, it "no longer exists". */
  gone?(subject: Subject, part: string): string;
}

export interface RuleContext {
  readonly snapshot: Snapshot;
  readonly settings: Thresholds;
  /** The snapshot of the previous check. */
  readonly previous?: Snapshot | undefined;
  /** The state that rules saved in the previous check, keyed by problem ID. */
  readonly notes?: ReadonlyMap<string, string>;
  /** Keyed by queue ID. Only the dashboard scans dead letters, because that reads the whole dead-letter queue. */
  readonly deadLetters?: ReadonlyMap<string, DeadLetterScan | undefined> | undefined;
}

export interface DeadLetterScan {
  /** Number of dead letters whose execution a user stopped. These are not reported as a problem. */
  readonly stopped: number;
  /** Number of the others that are resolved or handled, and so are no problem either. */
  readonly repaired?: number;
  readonly topCause: CauseCount | undefined;
  /** How many of the dead letters are known to be subtasks whose parent no longer waits. */
  readonly tooLate?: number;
}

/**
 * The verdict of a rule. `between` is the hysteresis band: too low to fire an alert, but too high to resolve it.
 * `unknown` means that the data is unavailable.
 */
export type Condition = 'problem' | 'ok' | 'between' | 'unknown';

export interface RuleResult extends Wording {
  readonly condition: Condition;
  readonly value?: number | undefined;
  readonly limit?: number | undefined;
  /** How long the problem must last before it is reported, in ms. For alerts, the default is `MonitorSettings.beginMs`. */
  readonly beginMs?: number;
  /** Set if another problem is the cause. Lists of problems then show only the cause, but the alert still fires. */
  readonly isExplained?: boolean;
  /**
   * State that the rule carries over to the next check. The monitor stores it in Redis, because another process may run
   * that check.
   */
  readonly note?: string | undefined;
}

export interface SubjectResult extends RuleResult {
  /** The name of the subject. An empty name stands for n8n itself. */
  readonly name: string;
  /** Distinguishes problems of the same kind and name, such as `minute` and `day` of a rate limit. Has no colon. */
  readonly part?: string;
  readonly vhost?: string | undefined;
  /** The workflow in which the user can fix the problem, if the queue does not tell. */
  readonly workflowId?: string | undefined;
}

/** The queue, rate limit, budget or server that a problem concerns. */
export interface Subject {
  readonly of: 'queue' | 'rate_limit' | 'server' | 'budget';
  /** Name of the queue, rate limit or budget. For a server it is `redis`, `rabbitmq` or `n8n`. */
  readonly name: string;
  /** The tenant of a per-tenant budget. */
  readonly tenant?: string | undefined;
  /** Set for a monthly budget, and absent for a daily one. */
  readonly period?: 'month' | undefined;
}

/** Builds the ID of a problem, under which its alert is stored in Redis. */
export const problemIdOf = (type: string, name: string, part = ''): string =>
  [type, part, name].join(':');

/** An empty `names` list selects everything. */
export const isSelected = (names: readonly string[], name: string): boolean =>
  names.length === 0 || names.includes(name);

/** The condition of a problem that processes record in Redis. */
export const ifRecorded = ({ sources }: Snapshot, record: unknown): Condition =>
  !sources.redis.ok ? 'unknown' : record ? 'problem' : 'ok';

/**
 * Applies a threshold with hysteresis: `problem` above `limit`, `ok` at or below `limit * endBelow`, and otherwise
 * `between`.
 */
export function compare(value: number | undefined, limit: number, endBelow: number): Condition {
  if (value === undefined) return 'unknown';
  if (value > limit) return 'problem';
  return value <= limit * endBelow ? 'ok' : 'between';
}

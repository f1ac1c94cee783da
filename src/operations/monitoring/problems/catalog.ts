import type { Wording } from '../../../base/domain/wording';
import { splitAt } from '../../../llm/costReports/report';
import {
  type ProblemKind,
  problemIdOf,
  type RuleContext,
  type Subject,
  type SubjectResult,
} from './kind';
import { LIMIT_PROBLEMS, MONTHLY } from './limits';
import { QUEUE_PROBLEMS } from './queues';
import { SERVER_PROBLEMS } from './servers';

const KINDS = { ...SERVER_PROBLEMS, ...QUEUE_PROBLEMS, ...LIMIT_PROBLEMS };

export type ProblemType = keyof typeof KINDS;
export type AlertType = {
  [T in ProblemType]: (typeof KINDS)[T] extends { alert: object } ? T : never;
}[ProblemType];

/**
 * Every kind of problem. Alerts, metrics, `top`, `doctor` and the dashboard only filter and format what these rules
 * find. Among problems of the same severity, an earlier entry is more urgent.
 */
export const PROBLEMS: Readonly<Record<ProblemType, ProblemKind>> = KINDS;

export const PROBLEM_TYPES = Object.keys(PROBLEMS) as ProblemType[];
export const ALERT_TYPES = PROBLEM_TYPES.filter((type) => PROBLEMS[type].alert) as AlertType[];

/** The result of one rule for one subject. */
export interface Check<T extends ProblemType = ProblemType> extends SubjectResult, Subject {
  readonly id: string;
  readonly type: T;
}

/** Applies the rules of `types` to a snapshot. */
export function checkProblems<T extends ProblemType>(
  types: readonly T[],
  context: RuleContext,
): Check<T>[] {
  return types.flatMap((type) =>
    PROBLEMS[type].rule(context).map((result) => {
      const { name, part } = result;
      return { ...result, ...subjectOf(type, name, part), type, id: problemIdOf(type, name, part) };
    }),
  );
}

export function subjectOf(type: ProblemType, name: string, part = ''): Subject {
  const { of } = PROBLEMS[type];
  if (of !== 'budget') return name === '' ? { of: 'server', name: 'n8n' } : { of, name };
  const [budget, tenant] = splitAt(name);
  const period = part.endsWith(MONTHLY) && ({ period: 'month' } as const);
  return { of, name: budget, ...(tenant && { tenant }), ...period };
}

/** Joins a problem's text and detail, for interfaces that show plain text. */
export const fullTextOf = ({ text, detail }: Wording): string =>
  detail ? `${text} ${detail}` : text;

/** Adds when the problem began, for interfaces that have no field for that. */
export const datedTextOf = (wording: Wording): string =>
  fullTextOf(wording) + (wording.since ? ` Since ${wording.since.toISOString()}.` : '');

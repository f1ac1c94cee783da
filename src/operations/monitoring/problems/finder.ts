import type { Snapshot } from '../snapshot';
import { type Check, checkProblems, PROBLEM_TYPES, PROBLEMS } from './catalog';
import { type ProblemKind, type RuleContext, SEVERITIES } from './kind';
import { DEFAULT_THRESHOLDS } from './thresholds';

/** A problem that is present now. */
export interface Problem extends Check, Pick<ProblemKind, 'severity'> {
  /** When this process first saw the problem. */
  readonly seenSince: Date;
}

/** Lists the problems in consecutive snapshots, with the default thresholds. */
export class ProblemFinder {
  private previous: Snapshot | undefined;
  private seenSince = new Map<string, Date>();

  /** Returns the current problems, most urgent first. */
  find(snapshot: Snapshot, deadLetters?: RuleContext['deadLetters']): Problem[] {
    const context = {
      snapshot,
      settings: DEFAULT_THRESHOLDS,
      previous: this.previous,
      deadLetters,
    };
    const found = checkProblems(PROBLEM_TYPES, context)
      .filter(({ condition, isExplained }) => condition === 'problem' && !isExplained)
      .map((check) => ({
        ...check,
        severity: PROBLEMS[check.type].severity,
        seenSince: this.seenSince.get(check.id) ?? snapshot.at,
      }));
    this.previous = snapshot;
    this.seenSince = new Map(found.map(({ id, seenSince }) => [id, seenSince]));
    // List a problem immediately, unless its rule sets a minimum duration. The monitor trigger delays alerts by default,
    // but an operator who looks wants to see the current state.
    return found
      .filter(({ seenSince, beginMs = 0 }) => +snapshot.at - +seenSince >= beginMs)
      .sort((one, other) => SEVERITIES.indexOf(one.severity) - SEVERITIES.indexOf(other.severity));
  }
}

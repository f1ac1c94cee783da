import type { Condition } from '../domain/refusal';

/** The facts of an error that `RULES` match against. They contain none of the task's own data. */
export interface Answer {
  readonly status: number | undefined;
  /**
   * Machine-readable values: error codes, types, reasons and quota IDs. A prefix names the protocol where a code would
   * be ambiguous: `n8n:`, `meta:`, `name:` for the error's class, and those of `SERVER_REPLY`.
   */
  readonly codes: readonly string[];
  readonly texts: readonly string[];
  /** Whether the server says how long to wait. */
  readonly hasWait: boolean;
  /**
   * Whether the response came from an LLM API, where any mention of credits or budgets refers to the caller's own
   * account.
   */
  readonly isModel?: boolean;
  /** Whether the workflow's author wrote the message, as in Code, Stop and Error or Task: Fail. */
  readonly isAuthored?: boolean;
}

export interface Rule {
  readonly condition: Condition;
  /** The HTTP statuses that the rule applies to, all by default. An undefined entry matches errors without a status. */
  readonly statuses?: readonly (number | undefined)[];
  /** `code` is matched against the response's error codes. `text` is matched against its error messages. */
  readonly code?: RegExp;
  readonly text?: RegExp;
  /** If set, the rule applies only when the response specifies a retry delay. */
  readonly hasWait?: true;
  /** If set, the rule applies only to responses from an LLM API. */
  readonly isModel?: true;
  /**
   * If set, the rule does not apply to a message that the workflow's author wrote. Every new rule needs this, because
   * workflows rely on how their own messages are classified.
   */
  readonly ofService?: true;
  /** Set for a quota that renews once a day: at midnight in `timeZone`, if the service documents that. */
  readonly daily?: { readonly timeZone?: string };
  /** Examples of services and responses that match the rule, for the documentation. */
  readonly example: string;
  readonly source: string;
}

export function fits(rule: Rule, answer: Answer): boolean {
  const { statuses, code, text } = rule;
  const { status, codes, texts, hasWait, isModel, isAuthored } = answer;
  if (statuses && !statuses.includes(status)) return false;
  if ((rule.hasWait && !hasWait) || (rule.isModel && !isModel)) return false;
  if (rule.ofService && isAuthored) return false;
  if (code && !codes.some((each) => code.test(each))) return false;
  return !text || [...texts, ...(isModel ? codes : [])].some((each) => text.test(each));
}

/** What every interface says about a problem. */
export interface Wording {
  /** Describes the current state. If the condition is `ok`, this is the text of the resolved alert. */
  readonly text: string;
  /** Sentences that follow `text`, such as the last error. */
  readonly detail?: string | undefined;
  /** The remedy. */
  readonly hint: string;
  /** When the problem began, if that is recorded. */
  readonly since?: Date | undefined;
}

/** When a Cancel was issued, and by whom. */
export interface CancelDate {
  /** Unix time in ms. */
  readonly at: number;
  /** The task or execution that canceled, as in the first part of `HEADER.sender`. */
  readonly by?: string | undefined;
  /** Whether the same task runs if it is sent again, whatever the trigger's version. Unset before node version 4. */
  readonly allowsResend?: true | undefined;
}

/** The latest cancellation that concerns a task. */
export interface CancelVerdict extends CancelDate {
  /** Whether the task must not start. Otherwise it was sent later. */
  readonly covers: boolean;
  /** Whether the cancellation is Cancel All, which spares an attempt that has begun. */
  readonly isAll: boolean;
}

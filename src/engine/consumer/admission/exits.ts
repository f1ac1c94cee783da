/* The two ways in which a delivery that has to wait goes back to RabbitMQ. */

/** The task cannot run now. Its message returns to the queue after a delay, and no attempt is used up. */
export interface Requeue {
  readonly kind: 'requeue';
  readonly delayMs: number;
}

/** The task cannot run yet, and moves to the back of the overflow queue in RabbitMQ that `overflowQueue` names. */
export interface Spill {
  readonly kind: 'spill';
  readonly overflowQueue: string;
}

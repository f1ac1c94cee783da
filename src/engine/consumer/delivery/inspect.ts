import type { Delivery } from '../../../base/domain/message';
import { HEADER } from '../../../base/domain/names';
import type { Wait } from '../../../base/domain/waits';
import type { Ticket, TicketStage } from '../admission/ticket';
import type { JobName } from '../setup/jobTable';

/** The key of the method of `Consumer` that returns its `TriggerState`. A symbol keeps it out of the public API. */
export const INSPECT = Symbol('inspect');

/**
 * Where a delivery is. A task passes through the `TicketStage`s. Before that, a delivery is:
 *
 * - `verifying` while its signature is checked
 * - `routing` while it is moved to a lane queue, stored in its conversation, or dead-lettered as unreadable
 */
export type Stage = 'verifying' | 'routing' | TicketStage;

export interface DeliveryState {
  readonly stage: Stage;
  readonly messageId: string | undefined;
  readonly isRetry: boolean;
  /** Known from the stage `admission` on. */
  readonly taskId?: string;
  /** What has held the task up at the admission check that it has yet to pass. */
  readonly waitsFor?: Wait | undefined;
  /** The overflow queue from which the delivery came. */
  readonly fromOverflowQueue?: string | undefined;
}

/** What a trigger is doing, for tests. It cannot know of messages and acks that are still on the wire. */
export interface TriggerState {
  /** The deliveries that the trigger has received and not yet settled. */
  readonly deliveries: readonly DeliveryState[];
  /** The number of messages whose publisher confirm is outstanding. */
  readonly unconfirmed: number;
  /** The background jobs that are running, or have changes to write to Redis. */
  readonly busyJobs: readonly JobName[];
}

export const isIdle = ({ deliveries, unconfirmed, busyJobs }: TriggerState): boolean =>
  deliveries.length + unconfirmed + busyJobs.length === 0;

export function deliveryState(delivery: Delivery, at: Stage | Ticket): DeliveryState {
  const { messageId } = delivery.properties;
  const isRetry = HEADER.attempt in delivery.headers;
  if (typeof at === 'string') return { stage: at, messageId, isRetry };
  return {
    stage: at.stage,
    messageId,
    isRetry,
    taskId: at.task.reference.task_id,
    waitsFor: at.step === 'needs_slot' ? 'slot' : at.waitsFor,
    fromOverflowQueue: at.arrival.fromOverflowQueue,
  };
}

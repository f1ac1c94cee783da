import type { ChildRequest, takeGroup } from '../../src/internal';
import type { OperationContext } from '../AgentSwarm/operation';
import type { form } from './description';

export type ParallelRun = OperationContext<typeof form>;

/** A group of child tasks that the execution has sent and is waiting for. */
export interface SentGroup {
  readonly id: string;
  readonly items: readonly number[];
  /** The indexes of all input items that belong to this group's parent task, whether or not they are in this group. */
  readonly peers: readonly number[];
  /** The task requests built from `items`. After a retry of the parent, this group may contain only some of them. */
  readonly children: readonly ChildRequest[];
  /** For each of the group's tasks, the position of its request in `children`; undefined if it is not there. */
  readonly positions: readonly (number | undefined)[];
  readonly hasParentTask: boolean;
  /**
   * The sending execution's unique name and a hash of the child tasks' content. A retry compares these with the values
   * stored for the group, to detect that its input has changed.
   */
  readonly asked: readonly string[];
  /** The maximum time for which the group stays open, in ms. */
  readonly deadlineMs: number;
}

/**
 * The stored settings of a finished task group. `isAbandoned` is set if the group's parent task or execution was
 * stopped.
 */
export type Plan = NonNullable<Awaited<ReturnType<typeof takeGroup>>>;

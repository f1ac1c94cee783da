import type { ChildRequest, takeGroup } from '../../src';
import type { Run } from '../AgentSwarm/operation';
import type { form } from './description';

export type ParallelRun = Run<typeof form>;

/** A group for which the execution waits. */
export interface SentGroup {
  readonly id: string;
  readonly items: readonly number[];
  /** See `Batch`. */
  readonly peers: readonly number[];
  readonly children: readonly ChildRequest[];
  /** Names of what was asked for: this execution, and the content. */
  readonly asked: readonly string[];
  /** The group is closed after this time at the latest, ms. */
  readonly deadlineMs: number;
}

/** What a group was asked for when it was sent first. */
export type Plan = NonNullable<Awaited<ReturnType<typeof takeGroup>>>;

import { type RateLimitLimits, rateLimitSchema } from '../../base/domain/rateLimits';
import type { WorkflowName } from '../../base/domain/task';

/** The limits of a rate limit on which nobody has set any, as they are stored. */
export const NO_LIMITS = JSON.stringify(rateLimitSchema.parse({}));

/** The node that set a rate limit's limits. */
export interface LimitsOwner {
  /** The field in which the limits were entered. */
  readonly via: 'model' | 'create_or_update' | 'initial_limits';
  readonly workflow: WorkflowName;
  /** The node's name. */
  readonly node: string;
  readonly model?: ModelNode;
}

/** A Rate-Limited Chat Model or a trigger, whose limits last only as long as it runs with them. */
export interface ModelNode {
  /** Identifies the node among all workflows and n8n installations. Its test runs have an ID of their own. */
  readonly id: string;
  /**
   * A hash of everything in the workflow that selects the node's rate limit and limits, before expressions are
   * evaluated. It changes when the node is edited, but not from item to item.
   */
  readonly setup: string;
  readonly isTest: boolean;
  /** How long the limits outlast the node's last request, in ms. */
  readonly keepMs: number;
}

export type ModelOwner = LimitsOwner & { readonly model: ModelNode };

/** Limits that were set on a rate limit. Times are Unix time in ms. */
export interface OwnedLimits<Limits = RateLimitLimits> {
  readonly limits: Limits;
  /** Absent if a program or release 1.2.0 or earlier stored the limits. */
  readonly owner?: LimitsOwner;
  /** When the limits were set. Editing their model node counts as setting them. */
  readonly since?: number;
  /** When their node last ran. */
  readonly at?: number;
  /** When the limits end unless their model node runs again. */
  readonly endsAt?: number;
}

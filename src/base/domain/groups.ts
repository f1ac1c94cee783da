import { z } from 'zod/v4';

import { amqpName } from './settings';
import { DAY_MS } from '../core/time';
import { integer } from '../core/validation';

/**
 * When to send a fan-out's join task, which receives the results of the child tasks:
 *
 * - `all`: after all children have ended
 * - `at_least`: after `atLeast` children have succeeded
 * - `first_success`: after the first success, which also cancels the other children
 *
 * The join task is also sent if the condition becomes impossible or the deadline passes.
 */
const JOIN_WHEN = ['all', 'at_least', 'first_success'] as const;

/** The highest value of Max Tasks. */
export const MAX_CHILDREN = 100_000;

export const groupSchema = z
  .object({
    joinWhen: z.enum(JOIN_WHEN).default('all'),
    atLeast: z.int().min(1).optional(),
    /** The `intent` (task type) of the join task, which receives the children's results. */
    joinIntent: amqpName.default('join'),
    /** Maximum time from the fan-out to the join, in ms (1 s to 30 days). */
    deadlineMs: integer(1000, 30 * DAY_MS).default(DAY_MS),
    /**
     * With `fail_if_awaited`, children that a budget or quota holds fail at once if someone is waiting: in the parent
     * task's conversation, or as the caller of the waiting execution. By default, they wait.
     */
    ifHeld: z.enum(['wait', 'fail_if_awaited']).optional(),
    /** With `cancel`, the children that have not started by the deadline never do. By default, they still run. */
    atDeadline: z.enum(['run', 'cancel']).optional(),
    /** With `wait`, no result is dropped for memory: see `groups/memoryWait.ts`. By default, the children run. */
    ifRedisIsFull: z.enum(['run', 'wait']).optional(),
    /** How long a group is kept after its join task has ended, in ms (1 min to 90 days). */
    deduplicationMs: integer(60_000, 90 * DAY_MS).default(DAY_MS),
    /** Maximum number of children in a group. */
    maxChildren: integer(1, MAX_CHILDREN).default(10_000),
    /** Maximum nesting depth of fan-outs. The children of a top-level task have depth 1. */
    maxDepth: integer(1, 32).default(5),
  })
  .refine(({ joinWhen, atLeast }) => joinWhen !== 'at_least' || atLeast !== undefined, {
    path: ['atLeast'],
    message: 'is empty',
  });

export type GroupSettings = z.infer<typeof groupSchema>;
export type GroupOptions = z.input<typeof groupSchema>;

/** Identifies a fan-out group. Group IDs can be reused, so the nonce distinguishes groups with the same ID. */
export interface GroupName {
  readonly group: string;
  readonly nonce: string;
}

/** A child task's position in its fan-out group. */
export interface GroupMembership extends GroupName {
  /** The child's zero-based index in the group. */
  readonly index: number;
  /** The nesting depth: 1 for the children of a top-level task. */
  readonly depth: number;
}

const MEMBERSHIP = /^(\d{1,6}):(\d{1,2}):([0-9a-f]{8}):(.{1,255})$/s;

/** Serialises a group membership for message headers and task records. */
export function serializeMembership({ group, nonce, index, depth }: GroupMembership): string {
  return `${index}:${depth}:${nonce}:${group}`;
}

/**
 * Parses a serialised membership. Returns undefined for invalid input, so that a bad header cannot stop a task from
 * running.
 */
export function parseMembership(text: unknown): GroupMembership | undefined {
  const [, index, depth, nonce = '', group] =
    (typeof text === 'string' && MEMBERSHIP.exec(text)) || [];
  if (group === undefined) return undefined;
  return { group, nonce, index: Number(index), depth: Number(depth) };
}

const JOIN_KEY = /^join-(.+)-([0-9a-f]{8})$/s;

/**
 * Returns the idempotency key of a group's join task, which is also its message ID. The key depends only on the group,
 * so a join task that is sent twice is deduplicated.
 */
export function joinKey({ group, nonce }: GroupName): string {
  return `join-${group}-${nonce}`;
}

/** Extracts the group from a key created by `joinKey`. Returns undefined for any other key. */
export function readJoinKey(key: string): GroupName | undefined {
  const [, group, nonce] = JOIN_KEY.exec(key) ?? [];
  return group !== undefined && nonce !== undefined ? { group, nonce } : undefined;
}

/** How a child ended. `unpublished`: no queue accepted its message. */
export type ChildEnd = 'done' | 'dead_lettered' | 'canceled' | 'unpublished';

/** Why a group was closed: all children ended, enough succeeded, too many failed, the deadline passed, or it was canceled. */
export type ClosedBy = 'all' | 'enough' | 'hopeless' | 'deadline' | 'canceled';

/** The number of a group's children in each state. The counts are frozen when the group closes. */
export interface GroupCounts {
  readonly total: number;
  readonly done: number;
  readonly dead_lettered: number;
  readonly canceled: number;
  readonly unpublished: number;
  /** The number of children that have not ended yet. */
  readonly open: number;
}

/**
 * How long a fan-out group is kept while its join task is unfinished, in ms. The TTL is long because the join task may
 * sit in a queue that has no consumer.
 */
export const GROUP_TTL_MS = 90 * 24 * 3_600_000;

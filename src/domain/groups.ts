import { z } from 'zod/v4';

import { amqpName } from './settings';
import { DAY_MS } from '../core/time';
import { integer } from '../core/validation';

/**
 * When a group is joined: after all children have ended, after `atLeast` successes, or after the first success, which
 * also cancels the other children. It is joined earlier when this can no longer happen, and at the deadline.
 */
const JOIN_WHEN = ['all', 'at_least', 'first_success'] as const;

export const groupSchema = z
  .object({
    joinWhen: z.enum(JOIN_WHEN).default('all'),
    atLeast: z.int().min(1).optional(),
    /** Intent of the join task. */
    joinIntent: amqpName.default('join'),
    /** Longest time from the fan-out to the join, ms, 1 s to 30 days. */
    deadlineMs: integer(1000, 30 * DAY_MS).default(DAY_MS),
    /** How long a group is kept after its join task has ended, ms, 1 min to 90 days. */
    deduplicationMs: integer(60_000, 90 * DAY_MS).default(DAY_MS),
    /** Children of one group, 1 to 100,000. */
    maxChildren: integer(1, 100_000).default(10_000),
    /** Depth of groups within groups, 1 to 32. Children of a task that is in no group have depth 1. */
    maxDepth: integer(1, 32).default(5),
  })
  .refine(({ joinWhen, atLeast }) => joinWhen !== 'at_least' || atLeast !== undefined, {
    path: ['atLeast'],
    message: 'is empty',
  });

export type GroupSettings = z.infer<typeof groupSchema>;
export type GroupOptions = z.input<typeof groupSchema>;

/** A group id may be used again later. The nonce tells the groups apart. */
export interface GroupName {
  readonly group: string;
  readonly nonce: string;
}

/** The group that a task is a child of. */
export interface GroupMembership extends GroupName {
  /** Number of the child, from 0. */
  readonly index: number;
  /** 1 for children of a task that is in no group itself. */
  readonly depth: number;
}

const MEMBERSHIP = /^(\d{1,6}):(\d{1,2}):([0-9a-f]{8}):(.{1,255})$/s;

/** The form used in headers and in a task's state. */
export function serializeMembership({ group, nonce, index, depth }: GroupMembership): string {
  return `${index}:${depth}:${nonce}:${group}`;
}

/** Undefined when the text is invalid: an invalid header must not keep a task from running. */
export function parseMembership(text: unknown): GroupMembership | undefined {
  const [, index, depth, nonce = '', group] =
    (typeof text === 'string' && MEMBERSHIP.exec(text)) || [];
  if (group === undefined) return undefined;
  return { group, nonce, index: Number(index), depth: Number(depth) };
}

const JOIN_KEY = /^join-(.+)-([0-9a-f]{8})$/s;

/** Key and message id of the task that joins a group. A second join has the same key and is dropped as a duplicate. */
export function joinKey({ group, nonce }: GroupName): string {
  return `join-${group}-${nonce}`;
}

/** The group that the key of a task names as the one that it joins; undefined for any other key. */
export function readJoinKey(key: string): GroupName | undefined {
  const [, group, nonce] = JOIN_KEY.exec(key) ?? [];
  return group !== undefined && nonce !== undefined ? { group, nonce } : undefined;
}

/** How a child ended. `unpublished`: no queue accepted its message. */
export type ChildEnd = 'done' | 'dead_lettered' | 'canceled' | 'unpublished';

/** Why a group was closed: all children ended, enough succeeded, too many failed, the deadline passed, or it was canceled. */
export type ClosedBy = 'all' | 'enough' | 'hopeless' | 'deadline' | 'canceled';

/** Counts of a group's children. They stay as they are once the group is closed. */
export interface GroupCounts {
  readonly total: number;
  readonly done: number;
  readonly dead_lettered: number;
  readonly canceled: number;
  readonly unpublished: number;
  /** Not ended yet. */
  readonly open: number;
}

/** How long a group is kept before its join task has ended, ms: its queue may have no consumer for a long time. */
export const GROUP_TTL_MS = 90 * 24 * 3_600_000;

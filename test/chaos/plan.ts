/** What the triggers are set to. */
export const PREFETCH = 20;
export const BATCH = 25;
/** Two batches of five have an item whose run never reports, and hold their places until the run limit. */
export const BATCHES = 20;
export const RUN_LIMIT_SECONDS = 30;
export const LEASE_SECONDS = 10;
/** RabbitMQ closes a connection that was silent for two to three of them. */
export const HEARTBEAT_SECONDS = 5;
/** Limits of each tenant in the workflow `tenants`. */
export const TENANT_LIMITS = { atOnce: 2, perMinute: 30 } as const;
export const TENANT_PREFETCH = 8;
/** Unfinished tasks of a large tenant: more than a trigger holds, which is four times its prefetch. */
export const BACKLOG = 5 * TENANT_PREFETCH;

/**
 * Workflows, each with a queue of its name: batch 1 that leaves the end to n8n, batch 1 with a Complete, batch 25 with a
 * Complete for each item.
 */
export const WORKFLOWS = ['end', 'complete', 'batch'] as const;
/** Workflows whose tasks are dispatched with a callback URL: one with tenant limits, and one with conversations. */
export const CALLBACK_WORKFLOWS = ['tenants', 'chats'] as const;
export type WorkflowName = (typeof WORKFLOWS)[number] | (typeof CALLBACK_WORKFLOWS)[number];

/** Which trigger the workflows have: this pack's, or n8n's own in place of it. */
export type TriggerKind = 'own' | 'builtin';

/** Of 100 tasks 10 fail (one of them for good), 2 cannot be read, and 2 do not report. */
const KINDS = {
  /** The LLM answers with 503 once, or twice. */
  fails_once: 5,
  fails_twice: 4,
  /** The LLM answers with 422. */
  fails_for_good: 1,
  /** The message is no task. */
  unreadable: 2,
  /** The first run never reports its end. */
  silent: 2,
};
type Kind = keyof typeof KINDS | 'succeeds';
/** Of 100 tasks 5 have a second message. */
const SENT_TWICE = 5;

export interface PlannedTask {
  readonly id: string;
  readonly workflow: WorkflowName;
  /** What becomes of it when nothing else goes wrong. */
  readonly kind: Kind;
  readonly isSentTwice: boolean;
  /** How long the LLM takes to answer, ms. */
  readonly answersAfterMs: number;
}

export function planTask(workflow: WorkflowName, index: number): PlannedTask {
  // 37 and 100 have no common divisor: each share comes once in a hundred, well apart.
  const place = (index * 37) % 100;
  let sum = 0;
  const [kind = 'succeeds'] =
    Object.entries(KINDS).find(([, share]) => place < (sum += share)) ?? [];
  return {
    id: `${workflow}-${index}`,
    workflow,
    kind: kind as Kind,
    isSentTwice: place >= 100 - SENT_TWICE,
    answersAfterMs: 100 + ((index * 7919) % 700),
  };
}

/** The message of a task as any producer would publish it. */
export function messageOf({ id, kind }: PlannedTask): object | string {
  if (kind === 'unreadable') return `no task: ${id}`;
  return { task_id: id, intent: 'extract', ref: `pg:documents/${id}` };
}

/** Whether it ends as a dead letter when nothing else goes wrong. */
export const endsAsDeadLetter = ({ kind }: PlannedTask): boolean =>
  kind === 'fails_for_good' || kind === 'unreadable';

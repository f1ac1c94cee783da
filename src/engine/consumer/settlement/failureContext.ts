import { hostname } from 'node:os';

import { mask } from '../../../base/core/mask';
import type { UsageReport } from '../../../base/domain/usage';
import type { Delivery } from '../../../base/domain/message';
import { HEADER, MAX_FAILURE_BYTES } from '../../../base/domain/names';
import { currentTime } from '../../../base/core/time';
import { shorten } from '../../../base/core/text';
import {
  attemptsOf,
  type DeadLetterCause,
  type FailureContext,
  type Reason,
  type Task,
  type WorkflowName,
} from '../../../base/domain/task';
import { originOf } from '../../../base/messages/decode';
import type { RunError } from '../../../base/domain/outcome';
import type { HistoryEntry } from '../../tasks/records/historyEntries';

export interface FailureSource {
  readonly reason: Reason;
  readonly message: string;
  readonly error?: RunError | undefined;
  /** Earlier attempts, as JSON objects separated by commas. */
  readonly history?: string | undefined;
  /** ID of the last execution that worked on the task. */
  readonly execution?: string | undefined;
  /** The token usage and cost of the task's LLM requests. */
  readonly usage?: UsageReport | undefined;
  /** Whether the task actually ran. If so, this failure is added to its history as the last attempt. */
  readonly ran: boolean;
  readonly queue: string;
  readonly workflow?: WorkflowName | undefined;
  readonly delivery: Delivery;
  readonly task?: Task | undefined;
}

const MAX_MESSAGE = 500;
const MAX_STACK = 2000;
const MAX_NAME = 300;
const MAX_ATTEMPT = 120;
/** How many of the most recent attempts a dead letter lists. */
const MAX_ATTEMPTS = 10;

/**
 * Returns the failure details of a dead letter as JSON of at most 6 KiB. To fit, it first drops the stack, then older
 * attempts, and finally truncates the message and the list of unmetered nodes.
 */
export function failureContext(source: FailureSource, now: number = currentTime()): string {
  const { delivery, task, error } = source;
  const failedAt = new Date(now).toISOString();
  const message = shorten(mask(source.message), MAX_MESSAGE);
  const context: FailureContext = {
    reason: source.reason,
    message,
    error: error && shorten(error.name, MAX_NAME),
    http_status: error?.httpStatus,
    node: error?.node && shorten(error.node, MAX_NAME),
    workflow: source.workflow && shorten(source.workflow.name, MAX_NAME),
    workflow_id: source.workflow?.id,
    execution: source.execution ?? error?.execution,
    host: hostname(),
    usage: source.usage,
    attempts: [
      ...attemptsOf(source.history).map(({ at, error, delay_ms, counts, execution }) => ({
        at,
        error,
        delay_ms,
        counts,
        execution,
      })),
      ...(source.ran ? [{ at: failedAt, error: shorten(message, MAX_ATTEMPT) }] : []),
    ].slice(-MAX_ATTEMPTS),
    first_seen: new Date(task?.firstSeen ?? now).toISOString(),
    failed_at: failedAt,
    exchange: originOf(delivery, HEADER.originExchange, delivery.exchange),
    routing_key: originOf(delivery, HEADER.originKey, delivery.routingKey),
    queue: source.queue,
    stack: error?.stack && shorten(mask(error.stack), MAX_STACK),
  };
  return fit(context);
}

/**
 * Returns the history entry, as JSON, for an attempt that will be retried. If the error has no execution ID, the Redis
 * script adds it.
 */
export function attemptEntry(
  { message, execution, node, httpStatus, condition, credential }: Omit<RunError, 'name'>,
  delayMs: number,
  counts: boolean,
  now = currentTime(),
  details?: Pick<HistoryEntry, 'obstacle' | 'asked' | 'quick' | 'reason'>,
): string {
  const at = new Date(now).toISOString();
  const login = credential === undefined ? 'parameter' : 'credential';
  const entry: HistoryEntry = {
    at,
    error: shorten(mask(message), MAX_ATTEMPT),
    delay_ms: delayMs,
    counts,
    execution,
    node: node && shorten(node, MAX_ATTEMPT),
    status: httpStatus,
    login: condition === 'unauthorized' ? login : undefined,
    ...details,
  };
  return JSON.stringify(entry);
}

/** Returns the history entry, as JSON, with which a dead letter's journal records the end of the task. */
export const lastEntry = (
  { reason, message, error }: DeadLetterCause,
  cue?: Pick<HistoryEntry, 'obstacle' | 'asked'>,
): string => attemptEntry(error ?? { message }, 0, true, currentTime(), { ...cue, reason });

function fit(context: FailureContext): string {
  const whole = JSON.stringify(context);
  if (Buffer.byteLength(whole) <= MAX_FAILURE_BYTES) return whole;
  const bare = { ...context, stack: undefined };
  for (const attempts of [context.attempts, context.attempts.slice(-3)]) {
    const text = JSON.stringify({ ...bare, attempts });
    if (Buffer.byteLength(text) <= MAX_FAILURE_BYTES) return text;
  }
  const { usage } = context;
  // This minimal version always fits within `MAX_FAILURE_BYTES`.
  return JSON.stringify({
    ...bare,
    node: undefined,
    usage: usage && { ...usage, unmetered_nodes: usage.unmetered_nodes?.slice(0, 3) },
    message: shorten(context.message, 100),
    attempts: [],
  });
}

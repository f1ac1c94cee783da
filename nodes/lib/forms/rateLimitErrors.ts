import type { INode, NodeOperationError } from 'n8n-workflow';

import {
  adviceOf,
  type CallResult,
  type Constraint,
  PAUSED_BY_A_PERSON,
  type RateLimitLimits,
  ValidationError,
  type Waits,
} from '../../../src/internal';
import { nodeError } from './errors';
import { AMOUNTS } from './rateLimitFields';

/** Builds the error for a rate limit that does not exist. */
export function noRateLimit(name: string): ValidationError {
  return new ValidationError(
    'Rate Limit',
    `"${name}" does not exist`,
    'Choose a rate limit from the list, or create it with the Agent Swarm operation Rate Limit: Create or Update. If this node has Initial Limits, you can set those instead.',
  );
}

export type RefusedCall = Exclude<CallResult, { kind: 'begun' }>;

const PAUSED_MS = 60_000;

/**
 * Builds the error for a request that a rate limit rejected. The HTTP status and retry delay go into the message,
 * because n8n often drops an error's other fields (in agents, chains, queue mode and error outputs).
 *
 * With status 429, the task is retried without using up an attempt. With 413, it is not retried.
 */
export function refusalError(
  node: INode,
  rateLimit: string,
  refusal: RefusedCall,
  limits: RateLimitLimits | undefined,
  hasTasks: boolean,
): NodeOperationError {
  switch (refusal.kind) {
    case 'timed_out': {
      const { last, waitedMs } = refusal;
      const ms = Math.max(1000, last.kind === 'paused' ? PAUSED_MS : last.ms);
      const message = `Rate limit "${rateLimit}" ${describeWait(last, waitedMs, limits)} (HTTP 429, try again in ${Math.ceil(ms / 1000)} s)`;
      const description =
        last.kind === 'paused'
          ? 'The model was not called. Resume the rate limit.'
          : `The model was not called. ${adviceOf(hasTasks).rateLimitFull}`;
      return Object.assign(nodeError(node, { message, description }), { httpCode: '429' });
    }
    case 'oversized': {
      const { constraint, limit, asked } = refusal;
      const message = `This request exceeds the total capacity of rate limit "${rateLimit}": ${labelOf(constraint)} is ${limit}, and it needs ${asked} (HTTP 413)`;
      const description =
        "The model was not called. Shorten the prompt, lower the model's Maximum Number of Tokens or the Max Output Tokens option, or raise the limit.";
      return Object.assign(nodeError(node, { message, description }), { httpCode: '413' });
    }
    case 'unknown': {
      const message = `Add Initial Limits to this node, or choose another rate limit: "${rateLimit}" does not exist`;
      const description =
        'With Initial Limits, the first request creates the rate limit. You can also create it with the Agent Swarm operation Rate Limit: Create or Update.';
      return nodeError(node, { message, description });
    }
  }
}

/** Builds the error for a request that was still waiting for the rate limit when its execution ended. */
export function endedBefore(node: INode, rateLimit: string): NodeOperationError {
  const message = `The execution ended while this request was waiting for rate limit "${rateLimit}"`;
  return nodeError(node, { message });
}

function describeWait(last: Waits, waitedMs: number, limits: RateLimitLimits | undefined): string {
  switch (last.kind) {
    case 'wait': {
      const figure = limits && figureOf(last.constraint, limits);
      const reason = labelOf(last.constraint) + (figure === undefined ? '' : ` is ${figure}`);
      return `could not admit this request within ${Math.round(waitedMs / 1000)} s: ${reason}`;
    }
    case 'blocked':
      return last.reason === undefined
        ? 'is blocked, because the provider returned 429'
        : `is closed until a call succeeds: ${last.reason}`;
    case 'warming_up':
      return 'is warming up, because Redis may have lost earlier requests';
    case 'paused':
      return PAUSED_BY_A_PERSON;
  }
}

const amountOf = (constraint: Constraint) =>
  AMOUNTS.find(([, , span, metric]) => constraint === `${metric}_${span}`);

/** Returns the form label of the limit that a request is waiting for. */
function labelOf(constraint: Constraint): string {
  switch (constraint) {
    case 'calls':
      return 'Max Concurrent Calls';
    case 'adaptive':
      return 'Adaptive Concurrency';
    case 'tenant_share':
      return 'Max Share per Tenant (Percent)';
    case 'line':
      return 'earlier requests are still waiting';
    default:
      return amountOf(constraint)?.[0] ?? constraint;
  }
}

function figureOf(constraint: Constraint, limits: RateLimitLimits): number | undefined {
  if (constraint === 'calls') return limits.calls;
  if (constraint === 'tenant_share') return limits.tenantShare * 100;
  const amount = amountOf(constraint);
  return amount && limits[amount[2]][amount[3]];
}

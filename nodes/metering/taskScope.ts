import { NodeOperationError } from 'n8n-workflow';

import type { CurrentAttempt, LiveToken } from '../../src/internal';
import { deliveryOf, liveTokenOf } from '../executions/deliveryFinder';
import { fieldsOf } from '../internals/langchain';
import { parentContext } from '../internals/subNode';
import { endWithError } from '../internals/workflowNodes';
import type { MeteredContext } from './tasksOfCall';

/* Helpers for task cancellation and response caching, shared by the metering adapters. */

/**
 * Returns the attempt-specific values, such as the start time, that may appear in prompts and must not affect response
 * cache keys.
 */
export function attemptOf(context: MeteredContext, token: LiveToken): CurrentAttempt {
  return {
    token,
    startedAt: context.getExecutionContext?.()?.establishedAt,
    timeZone: context.getTimezone?.(),
    traceparent: traceparentOf(context, token),
  };
}

/** Returns the task's traceparent, if the calling node's first input item is that task's trigger item. */
function traceparentOf(context: MeteredContext, token: LiveToken): string | undefined {
  try {
    const { json } = parentContext(context).getInputData()[0] ?? {};
    const { traceparent } = fieldsOf(json?.swarm);
    if (typeof traceparent !== 'string') return undefined;
    const { key, fence } = liveTokenOf(deliveryOf(json) ?? '') ?? {};
    return key === token.key && fence === token.fence ? traceparent : undefined;
  } catch {
    // The node has no input, or the item's `swarm` field is user data rather than trigger metadata.
    return undefined;
  }
}

/**
 * Returns the error for a stopped task, and ensures that throwing it ends the execution.
 *
 * The message must not contain "canceled". n8n takes that word for a manual cancellation, and in queue mode the main
 * process then never learns that the execution ended (observed in n8n 2.40). The task key is kept out of the message,
 * because it could contain the word.
 */
export function stopExecution(context: MeteredContext, { key }: LiveToken): NodeOperationError {
  endWithError(context, parentContext(context).getNode().name);
  return new NodeOperationError(
    context.getNode(),
    'This task was stopped, so its LLM requests are rejected',
    {
      description: `A user stopped "${key}" or its swarm, or a new message arrived in its conversation.`,
    },
  );
}

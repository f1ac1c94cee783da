import { NodeOperationError } from 'n8n-workflow';

import type { CurrentAttempt, LiveToken } from '../../src';
import { deliveryOf, liveTokenOf } from '../executions/deliveryFinder';
import { fieldsOf } from '../internals/langchain';
import { parentContext } from '../internals/subNode';
import { endWithError } from '../internals/workflowNodes';
import type { MeteredContext } from './nodeMeter';

/* What the adapters share for the stop and reuse of a task's requests. */

/** The values of this attempt that its prompts may contain. */
export function attemptOf(context: MeteredContext, token: LiveToken): CurrentAttempt {
  return {
    token,
    startedAt: context.getExecutionContext?.()?.establishedAt,
    timeZone: context.getTimezone?.(),
    traceparent: traceparentOf(context, token),
  };
}

/** That of the task's item, if the calling node got this item. */
function traceparentOf(context: MeteredContext, token: LiveToken): string | undefined {
  try {
    const { json } = parentContext(context).getInputData()[0] ?? {};
    const { traceparent } = fieldsOf(json?.swarm);
    if (typeof traceparent !== 'string') return undefined;
    const { key, fence } = liveTokenOf(deliveryOf(json) ?? '') ?? {};
    return key === token.key && fence === token.fence ? traceparent : undefined;
  } catch {
    // The node has no input, or its `swarm` is the user's own data.
    return undefined;
  }
}

/**
 * Ends the execution with the error that this returns. n8n treats an error whose message has the word for a withdrawn
 * task as the end by a person: in queue mode its main process then never learns of it (seen in 2.40). So neither that
 * word nor the key of the task may be in the message.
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

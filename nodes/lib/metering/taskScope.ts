import { NodeOperationError } from 'n8n-workflow';

import type { LiveToken } from '../../../src/internal';
import { parentContext } from '../n8nInternals/runningExecution/subNode';
import { endWithError } from '../n8nInternals/runningExecution/workflowNodes';
import type { MeteredContext } from './tasksOfCall';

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

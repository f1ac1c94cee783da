import type { IDataObject, IExecuteFunctions } from 'n8n-workflow';

import type { FanOutWork } from '../../src';
import { brokerOf } from '../shared/credentials';
import { isVersion3 } from '../shared/versions';
import { type DeliveryFinder, startNode } from './deliveryFinder';

/** Triggers whose item is a request that can name a swarm. That of a schedule, for example, is only a timestamp. */
const REQUEST_TRIGGER = /\.(webhook|formTrigger|chatTrigger)$/;

/** @param task the trigger's item of the task that fans out */
export async function groupSourceOf(
  context: IExecuteFunctions,
  finder: DeliveryFinder,
  task: IDataObject | undefined,
): Promise<FanOutWork['source']> {
  const { id, name = '' } = context.getWorkflow();
  const request = () =>
    REQUEST_TRIGGER.test(startNode(context).type ?? '') ? finder.begunWith()[0]?.json : undefined;
  // A test with sample results works without the credential. Otherwise publishing reports its error.
  const broker = await brokerOf(context).catch(() => undefined);
  return {
    workflow: { id, name },
    execution: context.getExecutionId(),
    startedAt: context.getExecutionContext?.()?.establishedAt,
    node: context.getNode().name,
    vhost: broker?.vhost,
    taskId: typeof task?.task_id === 'string' ? task.task_id : undefined,
    titles: isVersion3(context) ? { input: task ? task.data : request() } : undefined,
  };
}

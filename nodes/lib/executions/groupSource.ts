import type { IDataObject, IExecuteFunctions } from 'n8n-workflow';

import type { FanOutWork } from '../../../src/internal';
import { readBrokerSettings } from '../forms/credentials';
import { behaviourOf } from '../forms/versions';
import { type DeliveryFinder, startNode } from './deliveryFinder';

/**
 * Matches the trigger nodes that output a user's request. The request makes a useful title for a group of child tasks.
 * A schedule trigger, by contrast, outputs only a timestamp.
 */
const REQUEST_TRIGGER = /\.(webhook|formTrigger|chatTrigger)$/;

/**
 * Describes the workflow, execution and node that created a group.
 *
 * @param task the trigger item of the parent task, if there is one
 */
export async function readGroupSource(
  context: IExecuteFunctions,
  finder: DeliveryFinder,
  task: IDataObject | undefined,
): Promise<FanOutWork['source']> {
  const { id, name = '' } = context.getWorkflow();
  const request = () =>
    REQUEST_TRIGGER.test(startNode(context).type ?? '') ? finder.begunWith()[0]?.json : undefined;
  // Ignore credential errors here. A test run with placeholder results needs no RabbitMQ, and a real run reports the
  // error when it publishes its tasks.
  const broker = await readBrokerSettings(context).catch(() => undefined);
  return {
    workflow: { id, name },
    execution: context.getExecutionId(),
    startedAt: context.getExecutionContext?.()?.establishedAt,
    node: context.getNode().name,
    vhost: broker?.vhost,
    taskId: typeof task?.task_id === 'string' ? task.task_id : undefined,
    titles: behaviourOf(context.getNode()).storesInput
      ? { input: task ? task.data : request() }
      : undefined,
  };
}

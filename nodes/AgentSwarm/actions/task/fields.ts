import type { IDataObject, IExecuteFunctions } from 'n8n-workflow';

import { isBlank, MAX_ROUNDS } from '../../../../src';
import { deliveryOf } from '../../../executions/deliveryFinder';
import { field, type FormValues, shownIf } from '../../../shared/fields';
import { queueField } from '../../../shared/queueFields';
import { dataSchemaFields } from '../../../shared/schemas';
import { isVersion2 } from '../../../shared/versions';

/** Where a task goes: a queue or an exchange. */
export const destinationFields = (description: string, queue: string, exchange: string) => ({
  destination: field.choice('Destination', description, {
    choices: {
      exchange: ['Exchange', 'Route to the queues with a matching binding'],
      queue: ['Queue', 'Send directly to one queue'],
    },
    default: 'queue',
  }),
  // By name: the queue is not in the list until its trigger is published.
  queue: queueField('searchQueues', {
    hint: 'Use the same name in the Agent Swarm Trigger that runs the tasks',
    show: { destination: ['queue'] },
    description: queue,
  }),
  exchange: field.text('Exchange', exchange, {
    required: true,
    placeholder: 'e.g. agents',
    hint: 'The default routing key is the Intent',
    show: { destination: ['exchange'] },
  }),
});

/** As the engine has it, which also reports what is wrong with it. */
export function destinationOf(form: FormValues<ReturnType<typeof destinationFields>>): unknown {
  const { destination: kind, queue, exchange } = form;
  return kind === 'exchange' ? { kind, exchange: exchange?.trim() } : { kind, queue };
}

const DEFAULT_INTENT = 'process';

/** Fields that several operations have. */
export const taskField = {
  intent: field.text(
    'Intent',
    'The type of task, for workers that handle several types. Also the routing key for an exchange.',
    { default: DEFAULT_INTENT, placeholder: 'e.g. extract' },
  ),
  ref: field.text(
    'Ref',
    'Optional reference to input that is stored elsewhere: a row ID, a file, a URL or a payload claim',
    { placeholder: 'e.g. pg:documents/42' },
  ),
  data: field.json(
    'Data',
    'The JSON object that the worker receives as "data". After a Webhook node, use {{ $json.body }}: the headers differ per request and may contain secrets.',
    { default: '={{ $json }}' },
  ),
  priority: field.number(
    'Priority',
    'From 0 to 255. Tasks with 5 or more overtake those without a priority. Before RabbitMQ 4, this requires Prioritize Urgent Tasks in the trigger.',
    { max: 255 },
  ),
  tenant: field.text(
    'Tenant',
    'The customer or user that limits, budgets and costs are attributed to',
  ),
  traceparent: field.text(
    'Traceparent',
    'W3C trace context. Defaults to that of the current task.',
  ),
  delivery: field.text(
    'Delivery',
    'The delivery token of the current task. Only needed if the item cannot be traced back to Agent Swarm Trigger.',
    {
      placeholder: "e.g. {{ $('Agent Swarm Trigger').item.json.swarm.delivery }}",
    },
  ),
};

/** Data Schema, and Clean Data once there is a schema. */
export function schemaOptions(onMismatch: string) {
  const { dataSchema, cleanData } = dataSchemaFields(onMismatch);
  return {
    dataSchema,
    cleanData: shownIf({ dataSchema: [{ _cnd: { exists: true } }] }, cleanData),
  };
}

/** Intent, ref and data of a task, without those that are empty. */
export function taskOf({
  intent,
  ref,
  data,
}: Readonly<Record<'intent' | 'ref' | 'data', unknown>>) {
  return {
    intent: isBlank(intent) ? DEFAULT_INTENT : intent,
    ref,
    data: unlessEmpty(withoutDelivery(data)),
  };
}

/**
 * An item of Agent Swarm Trigger names its delivery, which differs in each attempt. With it in the data, a task that
 * the next attempt dispatches again would not be a duplicate.
 */
export function withoutDelivery(data: unknown): unknown {
  if (deliveryOf(data) === undefined) return data;
  const { swarm: _delivery, ...others } = data as IDataObject;
  return others;
}

/** Fields of JSON start with `{}`, which means that there is nothing. */
export function unlessEmpty(value: unknown): unknown {
  const isEmpty =
    typeof value === 'object' &&
    value !== null &&
    !Array.isArray(value) &&
    Object.keys(value).length === 0;
  return isEmpty ? undefined : value;
}

export const maxRoundsOption = field.number(
  'Max Rounds',
  'Maximum length of a chain in which each task sends the next. Stops infinite loops between workflows.',
  { min: 1, default: MAX_ROUNDS },
);

/**
 * Version 1 of the node has no limit unless a person sets one, because workflows that read one page after the other are
 * circles on purpose.
 */
export const maxRoundsOf = (context: IExecuteFunctions, given: unknown): unknown =>
  given ?? (isVersion2(context) ? MAX_ROUNDS : undefined);

/** Warns of a circle that nothing ends, in the execution and, now and then, in n8n's log. */
export function warnOfLoop(
  context: IExecuteFunctions,
  round: number,
  maxRounds: number | undefined,
): void {
  if (maxRounds !== undefined || round <= MAX_ROUNDS) return;
  const message = `This is round ${round} in a chain of tasks that dispatch tasks. Check for an unintended loop, and add the Max Rounds option to limit it.`;
  context.addExecutionHints?.({ message, location: 'outputPane', type: 'warning' });
  if (round % MAX_ROUNDS !== 1) return;
  const { name, id } = context.getWorkflow();
  context.logger.warn(
    `Agent Swarm: node "${context.getNode().name}" of workflow "${name}" (${id}): ${message}`,
  );
}

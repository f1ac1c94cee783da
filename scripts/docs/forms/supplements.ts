const QUEUE_ONLY = 'Not supported when **Destination** is Exchange.';

/** Markdown that follows the form's own description of a field, by parameter name. */
export const SUPPLEMENTS: Readonly<Record<string, string>> = {
  children: 'The worker also receives an entry of plain text as `data.text`.',
  deduplicationHours:
    'A task that you [send again](../behaviour/deduplication.md#send-a-failed-or-canceled-task-again) after it was dead-lettered or canceled is not a duplicate.',
  delaySeconds: QUEUE_ONLY,
  initialLimits: 'It has the same fields as **Limits** in that operation.',
  joinQueue: 'Required outside a task.',
  maxCostPerTask: 'See [Budgets in batches](../behaviour/budgets.md#budgets-in-batches).',
  maxQueueLength: QUEUE_ONLY,
  meterRequests:
    'With n8n 2.30 or later, [metering](../behaviour/metering.md) continues in sub-workflows and after Wait nodes. The trigger does not meter a test in the editor.',
  notBefore: QUEUE_ONLY,
  rabbitMqHosts: 'Leave it empty to [use Redis only](#use-redis-only).',
  rabbitMqPassword: 'Password of the RabbitMQ user.',
  rabbitMqUsername:
    'The RabbitMQ user. By default, RabbitMQ accepts `guest` only from its own machine.',
  rabbitMqVhost: 'The namespace in RabbitMQ that holds the queues. It must exist.',
  redisPassword: 'Password of the Redis user. Leave it empty if Redis requires none.',
  redisPort: 'TCP port of the server.',
  redisType: 'How Redis or Valkey is deployed.',
  retryFrom: 'See the [exceptions](../behaviour/steps.md).',
  reuseAnswers: 'See [Response cache](../behaviour/response-cache.md).',
  runErrorWorkflow:
    'See [its item and the exceptions](../behaviour/dead-letters.md#the-error-workflow).',
};

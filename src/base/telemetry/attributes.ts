/**
 * Attribute names from OpenTelemetry's semantic conventions 1.45 for messaging and generative AI, and from n8n's own
 * spans.
 */
export const ATTRIBUTE = {
  errorType: 'error.type',
  /**
   * OpenTelemetry's conventions renamed this attribute to `messaging.system.name` in version 1.42. Most backends still
   * use the old name, so spans carry both.
   */
  messagingSystem: 'messaging.system',
  messagingSystemName: 'messaging.system.name',
  operationName: 'messaging.operation.name',
  operationType: 'messaging.operation.type',
  destination: 'messaging.destination.name',
  destinationTemplate: 'messaging.destination.template',
  routingKey: 'rabbitmq.destination.routing_key',
  messageId: 'messaging.message.id',
  conversationId: 'messaging.message.conversation_id',
  bodySize: 'messaging.message.body.size',
  genAiOperation: 'gen_ai.operation.name',
  genAiProvider: 'gen_ai.provider.name',
  genAiModel: 'gen_ai.request.model',
  inputTokens: 'gen_ai.usage.input_tokens',
  outputTokens: 'gen_ai.usage.output_tokens',
  tokenType: 'gen_ai.token.type',
  executionId: 'n8n.execution.id',
} as const;

/** Attribute names defined by this package. */
export const OWN = {
  taskId: 'agent_swarm.task.id',
  taskKey: 'agent_swarm.task.key',
  intent: 'agent_swarm.task.intent',
  attempt: 'agent_swarm.attempt',
  crashes: 'agent_swarm.crashes',
  runEnd: 'agent_swarm.run.end',
  result: 'agent_swarm.result',
  reason: 'agent_swarm.reason',
  delay: 'agent_swarm.delay',
  rateLimit: 'agent_swarm.rate_limit.name',
  rateLimitWait: 'agent_swarm.rate_limit.wait',
  waitedFor: 'agent_swarm.rate_limit.waited_for',
} as const;

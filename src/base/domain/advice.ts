/*
 * Budgets and rate limits also apply to workflows without tasks, such as a chat that uses only Redis. Advice that depends
 * on this is here, in both wordings.
 */

const WITH_TASKS = {
  afterBudget: 'Then replay the task if it was dead-lettered.',
  afterSwarmBudget: 'Then start the swarm again, or replay the task that started it.',
  budgetReserved:
    "Lower the model's Maximum Number of Tokens, run fewer tasks in parallel, or raise the limit.",
  rateLimitFull:
    'Enter a lower number in Parallel Tasks of Agent Swarm Trigger, raise Max Wait, or raise the limit if the provider allows it.',
  noTenant: 'Send the task with a tenant, or set the Tenant option.',
  noReportedTenant: 'Send the task with a tenant.',
  /** The nodes that have the field Budget. */
  budgetNodes: 'Agent Swarm Trigger or Rate-Limited Chat Model',
  // An installation with queues can also have workflows without tasks, and a budget does not record which kind spent it.
  raiseBudget:
    'To continue now, raise the budget and publish the workflow. If the workflow runs tasks, they wait or are dead-lettered, depending on When Budget Is Exhausted: replay any dead letters.',
  whileUnavailable: 'Queued tasks are kept until it is back.',
  eviction: 'Redis evicts leases and outcomes, and tasks run twice.',
  memoryFull: 'Payloads can no longer be stored. At 100%, no task can start or finish.',
  freeMemory:
    'Raise maxmemory, or shorten the Deduplication Window or the Time to Live of payloads.',
  dataLoss:
    'A restart loses task records (so duplicates run again), open groups (so they never join), stored payloads and rate limit usage.',
};

export type Advice = Readonly<typeof WITH_TASKS>;

const PUBLISH = 'In a published workflow, a new limit applies once you publish again.';

const WITHOUT_TASKS: Advice = {
  afterBudget: PUBLISH,
  afterSwarmBudget: PUBLISH,
  budgetReserved: "Try again, lower the model's Maximum Number of Tokens, or raise the limit.",
  rateLimitFull: 'Try again later, raise Max Wait, or raise the limit if the provider allows it.',
  noTenant: 'Set the Tenant option, for example to the ID of the user.',
  noReportedTenant: 'Give the item a field named tenant.',
  budgetNodes: 'Rate-Limited Chat Model',
  raiseBudget:
    'To continue now, raise the budget in Rate-Limited Chat Model and publish the workflow. The problem ends with the first request after that.',
  whileUnavailable: 'Until it is back, LLM requests wait, and fail after their Max Wait.',
  eviction: 'Redis evicts recorded costs and usage, so budgets and rate limits can be exceeded.',
  memoryFull: 'At 100%, LLM requests wait, and fail after their Max Wait.',
  freeMemory: 'Raise maxmemory.',
  dataLoss: 'A restart loses recorded costs and rate limit usage, so budgets start again at $0.',
};

/** @param hasTasks whether the execution or installation that gets the advice has tasks */
export const adviceOf = (hasTasks: boolean): Advice => (hasTasks ? WITH_TASKS : WITHOUT_TASKS);

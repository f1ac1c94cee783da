/*
 * This folder is the only code that uses undeclared internals of n8n and LangChain. Internals can change in any
 * release, usually without raising an error. This file lists the internals that can be checked at run time;
 * ../README.md also lists the rest.
 */

export interface Internal {
  /** Describes what is missing, phrased to complete the sentence "On n8n <version>, …". */
  readonly problem: string;
  /** Describes what stops working if this internal is missing. */
  readonly effect: string;
}

export const INTERNALS = {
  trigger_execute: {
    problem: "the trigger's execute method is not called, or cannot reach Redis",
    effect:
      'Executions neither renew leases nor report their end, so tasks run again after a restart of the main process.',
  },
  execution_hooks: {
    problem: 'additionalData.hooks.addHandler is missing',
    effect:
      'Executions neither renew leases nor report their end, so tasks run again after a restart of the main process, and a rejected result does not fail its task. The budget and rate limits of the trigger do not apply.',
  },
  execution_events: {
    problem: 'the start of an execution is not announced, or the signing secret is missing',
    effect:
      'In a sub-workflow and after a Wait node, LLM requests bypass the budget and rate limits until a node of this package has run.',
  },
  execution_end: {
    problem: 'hooks.handlers or the stack of an execution is missing',
    effect:
      'An execution succeeds, with a warning, although tasks of Run in Parallel failed and its Failed output is not connected.',
  },
  execution_record: {
    problem: 'runExecutionData is missing',
    effect:
      'Run in Parallel cannot resume, and a test in a sub-workflow may be taken for a production execution.',
  },
  execution_lookup: {
    problem: 'additionalData.getRunExecutionData is missing or returns an unknown format',
    effect:
      'The end of an execution after a Wait node is unknown, and a sub-workflow cannot find the task of its caller.',
  },
  resume_token: {
    problem: 'runExecutionData.resumeToken is missing',
    effect: 'n8n may reject the request that resumes an execution waiting at Run in Parallel.',
  },
  resume_node: {
    problem: 'the waiting node is not disabled before it is resumed',
    effect: 'Run in Parallel fails instead of continuing with its results.',
  },
  resume_timer: {
    problem: 'the stack of a suspended execution cannot be prepared for the timer',
    effect:
      'An execution that no trigger resumes waits at Run in Parallel indefinitely, even beyond its deadline.',
  },
  resume_url: {
    problem: 'additionalData.webhookWaitingBaseUrl is missing',
    effect: 'Run in Parallel cannot resume executions through separate webhook processes.',
  },
  execution_mode: {
    problem: 'the mode of the root execution is unknown',
    effect: 'A test that calls a sub-workflow may end a real task.',
  },
  execution_timeout: {
    problem: 'additionalData.executionTimeoutTimestamp or hooks.workflowData is missing',
    effect:
      'A workflow timeout counts as a stop by a user, or after a Wait node as a success, and is not retried.',
  },
  failed_triggers: {
    problem: 'failed triggers cannot be listed or restarted',
    effect:
      'A trigger that has failed to start may stay failed until its workflow is published again.',
  },
  execution_stop: {
    problem: 'ExecutionService.stop or ExecutionRepository.find is missing',
    effect:
      'Cancel cannot stop a suspended execution or a sub-workflow, and reports the stop as unconfirmed.',
  },
  error_workflow: {
    problem: 'WorkflowExecutionService.executeErrorWorkflow is missing or cannot be called',
    effect:
      'The error workflow runs for each failed execution, even if a retry follows, and not for dead letters.',
  },
  execution_retry: {
    problem: 'hooks.retryOf and resumeToken are missing',
    effect: 'A manually retried execution may dispatch its tasks again.',
  },
  file_store: {
    problem: 'BinaryDataService.store or one of its methods for reading and deleting is missing',
    effect: 'Files are stored in Redis, so a task or a result can have at most 1 MiB of them.',
  },
  workflow_nodes: {
    problem: 'workflow.nodes or executeData.node is missing',
    effect:
      'A stopped task keeps running in nodes with On Error: Continue or Retry On Fail, and a budget applies only to the node that declares it.',
  },
  caller_workflow: {
    problem: 'the workflow of a calling execution cannot be read',
    effect:
      'Run in Parallel waits in place in every sub-workflow, and does not notice when its caller is stopped.',
  },
  sub_executions: {
    problem: 'the execution of a sub-workflow cannot be observed or read',
    effect:
      'Usage may name a node that calls a sub-workflow as unmetered, although no paid node ran there.',
  },
  worker_count: {
    problem: 'the job queue of a worker cannot be read',
    effect:
      'Run in Parallel never waits in place in the last free slot of a worker, and shares out the slots of one worker only. An automatic Parallel Tasks stays within them too.',
  },
  cancellation_errors: {
    problem: 'the cancellation errors have other names',
    effect: 'An execution that a user stops is retried.',
  },
  parent_node: {
    problem: 'parentNode of a sub-node is missing',
    effect:
      'Rate-Limited Chat Model cannot tell which node and which task of a batch a request belongs to.',
  },
  trigger_items: {
    problem: "a sub-node cannot read the trigger's items",
    effect:
      'Rate-Limited Chat Model finds no task: Reuse Responses and Stop Execution are off, and requests with Max Cost per Task fail.',
  },
  node_types: {
    problem: 'workflow.nodeTypes is missing or cannot be replaced',
    effect:
      'Agent Swarm Trigger does not meter LLM requests: they bypass its budget and rate limits, and usage lists their nodes as unmetered. Reuse Responses is off, every retry starts at the trigger, and errors are classified without their headers and codes.',
  },
  request_helpers: {
    problem: 'the request helpers of a node cannot be replaced',
    effect:
      'Agent Swarm Trigger does not meter vendor nodes and HTTP Request, and usage lists them as unmetered. Errors after which a node continues are classified by their message, and a failed node repeats all its items.',
  },
  model_callbacks: {
    problem: 'a chat model ignores its list of callbacks',
    effect: 'Requests bypass the rate limit and are not priced, and requests with a budget fail.',
  },
  model_methods: {
    problem:
      'a chat model lacks or bypasses _generate, _streamResponseChunks or _convertInputToPromptValue',
    effect:
      'Reuse Responses is off, Stop Execution cannot abort a request in flight, and a 429 is not waited out.',
  },
  model_identity: {
    problem: 'a chat model lacks _llmType or clientConfig',
    effect:
      'The provider is unknown, so prices may be wrong, and requests with a budget fail unless Prices is set.',
  },
  model_retries: {
    problem: 'a chat model lacks caller.onFailedAttempt',
    effect: "A model's own retries bypass the rate limit.",
  },
} as const satisfies Record<string, Internal>;

export type InternalId = keyof typeof INTERNALS;

/*
 * The messages and names by which the package recognises n8n's errors and responses. Queue mode, error outputs and
 * saved executions keep only text, so a changed wording raises no error: the package just stops recognising it.
 * `test/contract/n8nTexts.test.ts` therefore searches the installed n8n for each entry.
 */

export interface N8nText {
  /** The package that emits the text. Several if the code has moved. */
  readonly from: readonly string[];
  /** The text, in each wording that n8n has used. */
  readonly wordings: readonly string[];
  /** The words that follow in the message that matters, if n8n uses the text elsewhere too. */
  readonly continues?: string;
  /** The oldest n8n that is known to have the text. By default, all supported versions have it. */
  readonly since?: string;
}

/** The names of n8n's cancellation errors. */
export const CANCELLATION = {
  byUser: 'ManualExecutionCancelledError',
  byTimeout: 'TimeoutExecutionCancelledError',
  byShutdown: 'SystemShutdownExecutionCancelledError',
} as const;

const ofWorkflow = (text: string): N8nText => ({ from: ['n8n-workflow'], wordings: [text] });
const ofCoreNodes = (text: string): N8nText => ({ from: ['n8n-nodes-base'], wordings: [text] });
const ofAiNodes = (text: string): N8nText => ({
  from: ['@n8n/n8n-nodes-langchain'],
  wordings: [text],
});

export const N8N_TEXTS = {
  /** Begins each refusal of n8n's second engine. */
  engine2: {
    from: ['n8n'],
    wordings: ['Engine 2.0 ', 'Engine v2 '],
    continues: 'cannot run a trigger that waits',
    since: '2.40.7',
  },
  /** The property that marks an error by which a policy, such as an execution limit, refuses something. */
  policyRefusal: { ...ofWorkflow('isPolicyRefusal'), since: '3.8.0' },
  fileRefused: {
    from: ['n8n-core'],
    wordings: ['This binary data is not available to the current workflow.'],
    since: '3.8.0',
  },
  /** Ends the error of a successful execution whose job stalled, and whose data the main process could not read. */
  unreadableResult: {
    from: ['n8n'],
    wordings: [' succeeded, but its result could not be read'],
    since: '2.41.1',
  },
  /** The tool that n8n's agents call to return their final result when an output parser is connected. */
  finalTool: ofAiNodes('format_final_json_response'),

  /** What AI Agent 1 and 2 return as their output at Max Iterations. */
  agentStopped: {
    from: ['@langchain/classic', '@n8n/n8n-nodes-langchain/node_modules/@langchain/classic'],
    wordings: ['Agent stopped due to max iterations.'],
  },

  /** Begins the response with which Call n8n Workflow Tool and the first HTTP Request Tool report an error. */
  toolError: ofAiNodes('There was an error: '),

  // The errors that no retry can fix: see `futileErrors.ts`.
  maxIterations: ofAiNodes(
    'The agent could not complete the task within the allowed number of iterations',
  ),
  noWebhook: ofCoreNodes('No Webhook node found in the workflow'),
  noFormTrigger: ofCoreNodes('Form Trigger node must be set before this node'),
  noChatTrigger: ofAiNodes('Workflow must be started from a chat trigger node'),
  noSession: ofAiNodes('No session ID found'),
  noPrompt: ofAiNodes('Expected to find the prompt in an input field called'),
  noNode: ofWorkflow("Referenced node doesn't exist"),
  notExecuted: ofWorkflow("hasn't been executed"),
  noFile: {
    from: ['n8n-core'],
    wordings: ['input data to contain a binary file', 'The item has no binary field'],
  },

  // The errors of a Code node whose task runner has failed, whatever its code.
  noRunner: { from: ['n8n'], wordings: ['Task request timed out'] },
  runnerLost: { from: ['n8n'], wordings: ['Node execution failed'] },

  canceledByUser: ofWorkflow(CANCELLATION.byUser),
  canceledByTimeout: ofWorkflow(CANCELLATION.byTimeout),
  canceledByShutdown: ofWorkflow(CANCELLATION.byShutdown),

  // The messages that n8n substitutes for a server's error, by HTTP status.
  400: ofWorkflow('Bad request - please check your parameters'),
  401: ofWorkflow('Authorization failed - please check your credentials'),
  402: ofWorkflow('Payment required - perhaps check your payment details?'),
  403: ofWorkflow('Forbidden - perhaps check your credentials?'),
  404: ofWorkflow('The resource you are requesting could not be found'),
  405: ofWorkflow('Method not allowed - please check you are using the right HTTP method'),
  429: ofWorkflow('The service is receiving too many requests from you'),
  500: {
    from: ['n8n-workflow'],
    wordings: [
      'The service was not able to process your request',
      'The service failed to process your request',
    ],
  },
  502: ofWorkflow('Bad gateway - the service failed to handle your request'),
  503: ofWorkflow('Service unavailable - try again later'),
  504: ofWorkflow('Gateway timed out - perhaps try again later?'),

  // These fit the patterns for any server's errors in `src/base/failures` and `executions/errors`, as the test also checks.
  offline: ofWorkflow('perhaps it is offline'),
  serverOffline: ofWorkflow('perhaps the server is offline'),
  timedOut: ofWorkflow('The connection timed out'),
  unknownHost: ofWorkflow('The connection cannot be established'),
  databaseRefused: ofCoreNodes('Connection refused'),
  rateLimit: ofAiNodes('OpenAI: Rate limit reached'),
  invalid: { from: ['zod'], wordings: ['ZodError'] },
  /** Part of the template with which HTTP Request keeps the status and body of an error response. */
  quotedBody: {
    from: ['@n8n/backend-network', 'n8n-core'],
    wordings: ['.status} - ${JSON.stringify('],
  },
} as const satisfies Record<string, N8nText>;

export const wordingsOf = (id: keyof typeof N8N_TEXTS): readonly string[] => N8N_TEXTS[id].wordings;

/** Also true for a kind of cancellation that a later n8n adds. */
export const isCancellation = (error: unknown): boolean =>
  (error as Partial<Error> | undefined)?.name?.endsWith('ExecutionCancelledError') ?? false;

export const isRunnerFailure = (message = ''): boolean =>
  [...wordingsOf('noRunner'), ...wordingsOf('runnerLost')].includes(message);

/** Returns the HTTP status for which n8n has substituted this message. Items on an error output have nothing else. */
export function statusOfMessage(message: string): number | undefined {
  const statuses = [400, 401, 402, 403, 404, 405, 429, 500, 502, 503, 504] as const;
  return statuses.find((status) => wordingsOf(status).some((text) => message.startsWith(text)));
}

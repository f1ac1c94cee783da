import { type Refusal, refusalIn } from '../domain/refusal';
import { type Answer, fits, type Rule } from './rule';
import { SERVER_RULES } from './serverRules';
import { SOURCE } from './sources';

const SERVER_ERRORS = Array.from({ length: 100 }, (_, at) => 500 + at);

/**
 * Matches connection errors, which have no HTTP status. It covers both codes such as ECONNREFUSED and messages such as
 * "connection error". n8n and provider SDKs replace the codes with such messages, and an error output often has
 * only the message.
 */
const CONNECTION_FAILURE =
  /\b(ECONN(REFUSED|RESET|ABORTED)|ENOTFOUND|EAI_AGAIN|E(SOCKET)?TIMEDOUT|E(HOST|NET)UNREACH|EPIPE|UND_ERR_(SOCKET|\w+_TIMEOUT))\b|perhaps (it|the server) is offline|socket hang up|fetch failed|connection error|(connection|request) timed out|timeout of \d+ ?ms exceeded|connection cannot be established/i;

/** Matches the messages of database nodes and drivers for a server that is down, restarting or full. */
const DATABASE_FAILURE =
  /connection (refused|terminated|lost|is closed)|host not found|terminating connection|database system is (starting up|shutting down|in recovery)|too many (clients|connections)|server selection timed out/i;

/**
 * Part of the error that ends an execution in which tasks of Run in Parallel failed. The error is recognised by this
 * text, because n8n passes only the message on to a calling workflow.
 */
export const UNHANDLED_FAILURES = 'failed, and nothing is connected to the Failed output of';

/* With On Error set to continue, the nodes of databases and mail servers output a message without its code. */
const LOGIN_FAILURE =
  /^(password authentication failed|no pg_hba\.conf entry|Login failed for user|(bad auth : )?Authentication failed\.?$|WRONGPASS |NOAUTH |Login incorrect|OAuth credentials not connected|OAuth access token expired|Unable to sign without access token)|All configured authentication methods failed/i;
const DATABASE_CONFLICT =
  /^(deadlock detected|could not (serialize access|obtain lock)|canceling statement due to (statement|lock) timeout|Transaction .{0,30} was deadlocked|WriteConflict|SQLITE_BUSY)/i;
const NO_ANSWER =
  /^((stream has been )?aborted$|Greeting never received|Connection (timeout|closed unexpectedly)|Unexpected socket close|remaining connection slots are reserved|timeout exceeded when trying to connect|cannot execute .{1,30} in a read-only transaction)/i;

/** Words for an account's funds. Token budgets, such as "thinking budget", are excluded. */
const MONEY =
  'credits?|balance|funds|invoices|(?<!(thinking|reasoning|token)[ _])budget|(spend|spending|billing|credit|key)[ _](limit|cap)s?';
/** Also has the words that providers use for both funds and rate limits. */
const ALLOWANCE = `${MONEY}|free[ _](quota|tier)|usage[ _](limit|cap)s?`;
const GONE =
  'exceed(ed|s)?|exhausted|depleted|used[ _]up|insufficient|not[ _]enough|too[ _]low|out[ _]of|reach(ed|ing)|overdue|unpaid';
const GAP = String.raw`([ _][^\s_]+){0,5}[ _]`;
/**
 * Matches out-of-funds errors: a word for funds (`MONEY`) near a word for "exhausted" (`GONE`), in either order, in
 * prose or in a snake_case code. A match directly after a quotation mark is ignored, because it is the name of a tool
 * or field. So is a message that also describes a rate limit.
 */
const NO_MONEY = new RegExp(
  String.raw`^(?!.*(rate[ -]limit|per[ -](second|min|hour)|in[ _-]flight)).*(?<![\w'"])((${MONEY})${GAP}(${GONE})|(${GONE})${GAP}(${MONEY}))\b`,
  'is',
);
/** Like `NO_MONEY`, but too loose to outweigh a stated wait or the code of a rate limit. */
const NO_ALLOWANCE = new RegExp(
  String.raw`(?<![\w'"])((${ALLOWANCE})${GAP}(${GONE})|(${GONE})${GAP}(${ALLOWANCE}))\b`,
  'i',
);
const BUSY =
  /overloaded|(high|heavy) (demand|load|traffic)|(at|over|out of|no|insufficient) capacity|capacity (is |has been )?(exceeded|reached)|maximum pending requests|server busy|model .{0,80}is (currently |still )?loading/i;

/**
 * The rules that classify errors. The first match wins. Codes are checked before messages, because ordinary rate limit
 * messages also mention quotas and billing. The exception is `NO_MONEY`: providers and gateways report exhausted funds
 * with the code of a rate limit, or with the time at which a budget renews.
 *
 * Errors can come from any node, and a banking API, for example, mentions the balances and limits of its own customers.
 * Message rules therefore require a known provider's status and wording. Responses from an LLM API can only refer to
 * the caller's account, so they are matched more loosely.
 */
export const RULES: readonly Rule[] = [
  // This package's own errors come first, because they quote the errors of tasks and providers.
  {
    condition: 'final',
    text: new RegExp(UNHANDLED_FAILURES),
    example: 'Run in Parallel, if tasks failed and its Failed output is not connected',
    source: SOURCE.own,
  },
  {
    condition: 'closed',
    text: /rate limit ".{0,512}" is (closed until a call succeeds|paused by a person)/i,
    example: 'A metered LLM request whose rate limit is paused, or blocked for exhausted credits',
    source: SOURCE.own,
  },
  {
    condition: 'unavailable',
    text: /^n8n's file store failed: /,
    example: "A task's file, while n8n's file store is unavailable or full",
    source: SOURCE.own,
  },

  // The cause that a node declares.
  {
    condition: 'rate_limited',
    ofService: true,
    code: /^n8n:quota-exhausted$/,
    daily: {},
    example: 'A node that declares `quota-exhausted`',
    source: SOURCE.n8n,
  },
  {
    condition: 'rate_limited',
    ofService: true,
    code: /^n8n:rate-limited$/,
    example: 'A node that declares `rate-limited`',
    source: SOURCE.n8n,
  },
  {
    condition: 'unauthorized',
    ofService: true,
    code: /^n8n:credential-invalid$/,
    example: 'An expired OAuth grant, or a node that declares `credential-invalid`',
    source: SOURCE.n8n,
  },
  {
    condition: 'unavailable',
    ofService: true,
    code: /^n8n:temporarily-unavailable$/,
    example: 'A node that declares `temporarily-unavailable`',
    source: SOURCE.n8n,
  },

  ...SERVER_RULES,

  // Refusals over HTTP.
  {
    condition: 'closed',
    code: /insufficient_(quota|credits?)|^exceeded_current_quota|^credit_balance|^(enforced|contract|organization|project)_(spend|usage)_limit|^billing_(error|hard_limit|disabled)|^Arrearage$|^AccountOverdue|^blocked_api_access$|^meta:131042$/i,
    example:
      'OpenAI `insufficient_quota`, Anthropic `enforced_spend_limit_reached`, Groq `blocked_api_access`, Alibaba `Arrearage`, WhatsApp 131042',
    source: SOURCE.openai,
  },
  {
    condition: 'too_large',
    code: /request_too_large|context_length_exceeded|weight_exceeds_budget/i,
    example: 'Anthropic `request_too_large`, OpenRouter `weight_exceeds_budget`',
    source: SOURCE.anthropic,
  },
  {
    condition: 'too_large',
    text: /request (is )?too large/i,
    example: 'OpenAI and Groq "Request too large ... Limit 30000, Requested 61337"',
    source: SOURCE.openai,
  },
  {
    condition: 'overloaded',
    code: /overloaded|ModelNotReady|^capacity_exceeded$/i,
    example:
      'Anthropic `overloaded_error`, AWS Bedrock `ModelNotReadyException`, Groq 498 `capacity_exceeded`',
    source: SOURCE.anthropic,
  },
  {
    condition: 'rate_limited',
    ofService: true,
    code: /^dailyLimitExceeded$|^youtube\.quota$|PerDayPer/,
    daily: { timeZone: 'America/Los_Angeles' },
    example: "Google `dailyLimitExceeded`, YouTube's quota, and Gemini's requests per day",
    source: SOURCE.gemini,
  },
  {
    condition: 'rate_limited',
    ofService: true,
    isModel: true,
    // Other providers use the same code for shorter windows.
    code: /^quota_exceeded$/,
    text: /daily/i,
    daily: { timeZone: 'America/Los_Angeles' },
    example: "`quota_exceeded` for the daily quota in Gemini's Interactions API",
    source: SOURCE.gemini,
  },
  {
    condition: 'rate_limited',
    ofService: true,
    statuses: [403, 429],
    text: /quota exceeded for quota metric .{0,200} per day/i,
    daily: { timeZone: 'America/Los_Angeles' },
    example: 'Google "Quota exceeded for quota metric ... per day"',
    source: SOURCE.googleQuota,
  },
  {
    condition: 'rate_limited',
    ofService: true,
    statuses: [429],
    code: /^DAILY$|^daily_quota_exceeded$/,
    daily: {},
    example: 'HubSpot `DAILY`, Resend `daily_quota_exceeded`',
    source: SOURCE.hubspot,
  },
  {
    condition: 'rate_limited',
    ofService: true,
    code: /^REQUEST_LIMIT_EXCEEDED$/,
    text: /TotalRequests/,
    daily: {},
    example: 'Salesforce "TotalRequests Limit exceeded"',
    source: SOURCE.salesforce,
  },
  {
    condition: 'rate_limited',
    ofService: true,
    statuses: [429],
    text: /(requests|tokens|models)[ -]per[ -]day|\(Mail sending\)/i,
    daily: {},
    example: 'HTTP 429 for requests or tokens per day, and Gmail\'s "(Mail sending)"',
    source: SOURCE.gmail,
  },
  {
    condition: 'rate_limited',
    code: /in_flight_budget/i,
    example: 'OpenRouter `in_flight_budget_exhausted`',
    source: SOURCE.openrouter,
  },
  {
    condition: 'closed',
    ofService: true,
    statuses: [402, 403, 429],
    isModel: true,
    text: NO_MONEY,
    example:
      'OpenRouter "Budget limit exceeded" or LiteLLM "Exceeded budget", even with a wait or the code of a rate limit',
    source: SOURCE.openrouter,
  },
  {
    condition: 'rate_limited',
    statuses: [402, 403, 429],
    hasWait: true,
    example: 'GitHub 403 with Retry-After, OpenRouter 402 with Retry-After',
    source: SOURCE.github,
  },
  {
    condition: 'closed',
    statuses: [402, 403, 429],
    text: /^(?!.*\b(card|customer|wallet|rate limits?)\b).*(\bcredits (are|have been) (depleted|exhausted|used up)|\b(requires more|out of|insufficient|add( more)?|purchase|monthly included) credits|please add funds|^credit limit exceeded|^(402 )?insufficient balance$|key limit exceeded|exceeded its monthly spending cap)/i,
    example:
      'Gemini "Your prepayment credits are depleted" and "exceeded its monthly spending cap", OpenRouter "This request requires more credits" and "Key limit exceeded", DeepSeek "Insufficient Balance"',
    source: SOURCE.openrouter,
  },
  {
    condition: 'closed',
    statuses: [402],
    isModel: true,
    example: 'HTTP 402 from an LLM API',
    source: SOURCE.deepseek,
  },
  {
    condition: 'rate_limited',
    code: /rate_?limit|request_?limit|throttl|TooManyRequests|RESOURCE_EXHAUSTED|^(Service)?QuotaExceeded|dailyLimit|Per(Second|Minute|Hour|Day)|slow_down|ramp_limit/i,
    example:
      'OpenAI `rate_limit_exceeded`, Gemini `RESOURCE_EXHAUSTED`, AWS `ThrottlingException` and `ServiceQuotaExceededException`',
    source: SOURCE.aws,
  },
  {
    condition: 'rate_limited',
    statuses: [400],
    text: /exceeds the service quota/i,
    example: 'AWS 400 "exceeds the service quota"',
    source: SOURCE.bedrock,
  },
  {
    condition: 'rate_limited',
    ofService: true,
    code: /^meta:(4|17|32|613|800\d\d|130429|131048|131056)$/,
    example:
      'WhatsApp and Meta codes 4, 17, 32, 613, 80007, 130429, 131048 and 131056, with any status',
    source: SOURCE.whatsapp,
  },
  {
    condition: 'rate_limited',
    ofService: true,
    statuses: [undefined, 403],
    text: /quota exceeded .{0,200} per (\d+ )?(second|minute|hour)/i,
    example: 'Google 403 "Quota exceeded ... per minute"',
    source: SOURCE.gmail,
  },
  {
    condition: 'closed',
    statuses: [400, 403],
    text: /your credit balance is too low|your specified (\w+ )?API usage limits|used all available credits/i,
    example:
      'Anthropic 400 "Your credit balance is too low", xAI 403 "used all available credits or reached its monthly spending limit"',
    source: SOURCE.anthropic,
  },
  {
    condition: 'closed',
    statuses: [400, 401, 403, 412, 422, 429],
    isModel: true,
    text: NO_ALLOWANCE,
    example:
      'LiteLLM 422 "Budget has been exceeded", SiliconFlow 403 "account balance is insufficient", Fireworks 412 "reaching the monthly spending limit"',
    source: SOURCE.litellm,
  },
  {
    condition: 'closed',
    statuses: [429],
    text: /credit balance|insufficient (balance|credits|quota)|(no|all available|out of) credits|exceeded your current quota|spend(ing)? limit/i,
    example:
      'OpenAI "You exceeded your current quota", Z.ai "Insufficient balance or no resource package"',
    source: SOURCE.openai,
  },
  {
    condition: 'rate_limited',
    statuses: [429],
    example: 'HTTP 429 from any service',
    source: SOURCE.http429,
  },
  { condition: 'overloaded', statuses: [529], example: 'HTTP 529', source: SOURCE.anthropic },
  {
    condition: 'overloaded',
    statuses: [503],
    hasWait: true,
    example: 'HTTP 503 with Retry-After',
    source: SOURCE.http,
  },
  {
    condition: 'overloaded',
    statuses: [500, 502, 503, 504],
    text: BUSY,
    example: 'Gemini "The model is overloaded", Ollama "maximum pending requests exceeded"',
    source: SOURCE.geminiErrors,
  },
  {
    condition: 'overloaded',
    isModel: true,
    text: BUSY,
    example: 'The same messages from an LLM API, with any status',
    source: SOURCE.geminiErrors,
  },
  {
    condition: 'overloaded',
    statuses: [503],
    isModel: true,
    example: 'HTTP 503 in a model or LLM provider node, but not in HTTP Request',
    source: SOURCE.geminiErrors,
  },
  {
    condition: 'rate_limited',
    statuses: [undefined, 403, 503],
    text: /(rate|request) limit (is |was )?(reached|exceeded)|exceeded .{0,20}(rate|request) limit|too many requests/i,
    example: 'n8n "OpenAI: Rate limit reached" on an error output',
    source: SOURCE.n8n,
  },

  // Rejected logins.
  {
    condition: 'unauthorized',
    statuses: [401],
    example: 'HTTP 401',
    source: SOURCE.http,
  },
  {
    condition: 'unauthorized',
    ofService: true,
    code: /^(invalid_(grant|client)|unauthorized_client)$/,
    example: 'OAuth `invalid_grant` and `invalid_client`',
    source: SOURCE.oauth,
  },
  {
    condition: 'unauthorized',
    ofService: true,
    statuses: [undefined, 400, 403, 404],
    // n8n's OAuth client gives these codes to the errors of a token server.
    code: /^E(AUTH|STATUS)$/,
    example:
      'Any other refusal to renew an OAuth token, such as Microsoft `interaction_required` or HubSpot `BAD_REFRESH_TOKEN`',
    source: SOURCE.n8n,
  },
  {
    condition: 'unauthorized',
    ofService: true,
    code: /^(invalid_auth|not_authed|token_(expired|revoked)|account_inactive)$/,
    example: 'Slack `invalid_auth` and `token_revoked`',
    source: SOURCE.slack,
  },
  {
    condition: 'unauthorized',
    ofService: true,
    code: /^API_KEY_(INVALID|EXPIRED)$/,
    example: 'Google 400 `API_KEY_INVALID`',
    source: SOURCE.googleErrors,
  },
  {
    condition: 'unauthorized',
    ofService: true,
    code: /^(InvalidClientTokenId|InvalidAccessKeyId|UnrecognizedClientException|ExpiredTokenException)/,
    example: 'An access key that AWS does not know, or an expired session',
    source: SOURCE.aws,
  },
  {
    condition: 'unauthorized',
    ofService: true,
    code: /^meta:190$/,
    example: 'WhatsApp and Meta code 190',
    source: SOURCE.whatsapp,
  },
  {
    condition: 'unauthorized',
    ofService: true,
    statuses: [undefined],
    text: LOGIN_FAILURE,
    example:
      'The message of a database or SSH server that rejects a login, or an OAuth credential that was never connected or has no refresh token',
    source: SOURCE.drivers,
  },

  // Faults that pass.
  {
    condition: 'transient',
    statuses: [408],
    example: 'HTTP 408',
    source: SOURCE.http,
  },
  {
    condition: 'transient',
    ofService: true,
    code: /^conflict_error$/,
    example: 'Notion 409 `conflict_error`',
    source: SOURCE.notion,
  },
  {
    condition: 'transient',
    ofService: true,
    statuses: [409],
    code: /^ABORTED$/,
    example: 'Google 409 `ABORTED`',
    source: SOURCE.googleErrors,
  },
  {
    condition: 'transient',
    ofService: true,
    code: /^UNABLE_TO_LOCK_ROW$/,
    example: 'Salesforce `UNABLE_TO_LOCK_ROW`',
    source: SOURCE.salesforce,
  },
  {
    condition: 'transient',
    ofService: true,
    statuses: [423],
    example: 'HTTP 423 for a locked file, as in SharePoint and OneDrive',
    source: SOURCE.webdav,
  },
  {
    condition: 'transient',
    ofService: true,
    statuses: [undefined],
    text: DATABASE_CONFLICT,
    example: 'The message of a database about a deadlock, a lock or a timeout',
    source: SOURCE.drivers,
  },
  {
    condition: 'transient',
    ofService: true,
    statuses: [undefined],
    text: /^Node execution failed$/,
    example: 'A Code node whose task runner has disconnected',
    source: SOURCE.n8n,
  },
  {
    condition: 'unavailable',
    statuses: SERVER_ERRORS,
    example: 'HTTP 5xx',
    source: SOURCE.http,
  },
  {
    condition: 'unavailable',
    ofService: true,
    code: /^meta:(2|131016|131057|133004)$/,
    example: 'WhatsApp and Meta codes 2, 131016, 131057 and 133004',
    source: SOURCE.whatsapp,
  },
  {
    condition: 'unavailable',
    ofService: true,
    statuses: [undefined],
    code: /^(service_unavailable|internal_error|fatal_error|request_timeout)$/,
    example: 'Slack `service_unavailable` and `internal_error`',
    source: SOURCE.slack,
  },
  {
    condition: 'unavailable',
    statuses: [undefined],
    code: CONNECTION_FAILURE,
    example: 'A failed connection, such as `ECONNREFUSED` or `ETIMEDOUT`',
    source: SOURCE.node,
  },
  {
    condition: 'unavailable',
    statuses: [undefined],
    text: CONNECTION_FAILURE,
    example: 'The message of a failed connection, such as "socket hang up"',
    source: SOURCE.n8n,
  },
  {
    condition: 'unavailable',
    statuses: [undefined],
    text: DATABASE_FAILURE,
    example: 'The message of a database that is down, restarting or full',
    source: SOURCE.drivers,
  },
  {
    condition: 'unavailable',
    ofService: true,
    statuses: [undefined],
    code: /^(CERT_HAS_EXPIRED|ECONNECTION|ESOCKET|PROTOCOL_CONNECTION_LOST|Mongo(Network|ServerSelection)Error)$/,
    example: 'An expired certificate, or a connection that a driver has lost',
    source: SOURCE.drivers,
  },
  {
    condition: 'unavailable',
    ofService: true,
    statuses: [undefined],
    text: NO_ANSWER,
    example:
      'A response that was cut off, or a mail server or connection pool that does not answer',
    source: SOURCE.drivers,
  },

  // Output parser errors are not among these, because the model's next response may be valid.
  {
    condition: 'final',
    statuses: [undefined],
    code: /^name:(\$?ZodError|(Schema)?ValidationError)$/,
    example: '`ValidationError`, `SchemaValidationError` or `ZodError` without a status',
    source: SOURCE.own,
  },
];

/** Returns the rule that classifies an error, or undefined for an ordinary error that matches no rule. */
export const findRule = (answer: Answer): Rule | undefined =>
  RULES.find((rule) => fits(rule, answer));

/** Returns why a server has refused a request, or undefined if the response is no refusal. */
export function readRefusal(answer: Answer): Refusal | undefined {
  return refusalIn(findRule(answer)?.condition ?? 'ordinary');
}

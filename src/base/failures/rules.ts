import type { Refusal } from '../domain/refusal';

/** The parts of a server's error response that `REFUSAL_RULES` match against. */
export interface Answer {
  readonly status: number | undefined;
  /** Machine-readable values in the response: error codes, types, reasons and quota IDs. */
  readonly codes: readonly string[];
  readonly texts: readonly string[];
  /** Whether the server says how long to wait. */
  readonly hasWait: boolean;
  /**
   * Whether the response came from an LLM API, where any mention of credits or budgets refers to the caller's own
   * account.
   */
  readonly isModel?: boolean;
}

export interface RefusalRule {
  readonly refusal: Refusal;
  /** The HTTP statuses that the rule applies to, all by default. An undefined entry matches errors without a status. */
  readonly statuses?: readonly (number | undefined)[];
  /** `code` is matched against the response's error codes. `text` is matched against its error messages. */
  readonly code?: RegExp;
  readonly text?: RegExp;
  /** If set, the rule applies only when the response specifies a retry delay. */
  readonly hasWait?: true;
  /** If set, the rule applies only to responses from an LLM API. */
  readonly isModel?: true;
  /** Examples of providers and responses that match the rule, for the documentation. */
  readonly example: string;
}

/** Words for an account's funds. Token budgets, such as "thinking budget", are excluded. */
const MONEY =
  'credits?|balance|funds|invoices|free[ _](quota|tier)|(?<!(thinking|reasoning|token)[ _])budget|(spend|spending|billing|credit|usage)[ _](limit|cap)s?';
const GONE =
  'exceed(ed|s)?|exhausted|depleted|used[ _]up|insufficient|not[ _]enough|too[ _]low|out[ _]of|reach(ed|ing)|overdue|unpaid';
const GAP = String.raw`([ _][^\s_]+){0,5}[ _]`;
/**
 * Matches out-of-funds errors: a word for funds (`MONEY`) near a word for "exhausted" (`GONE`), in either order, in
 * prose or in a snake_case code. A match directly after a quotation mark is ignored, because it is the name of a tool
 * or field.
 */
const NO_MONEY = new RegExp(
  String.raw`(?<![\w'"])((${MONEY})${GAP}(${GONE})|(${GONE})${GAP}(${MONEY}))\b`,
  'i',
);
const BUSY =
  /overloaded|(high|heavy) (demand|load|traffic)|(at|over|out of|no|insufficient) capacity|capacity (is |has been )?(exceeded|reached)|maximum pending requests|server busy|model .{0,80}is (currently |still )?loading/i;

/**
 * Rules for classifying error responses. The first match wins. Codes are checked before messages, because ordinary rate
 * limit messages also mention quotas and billing.
 *
 * Errors can come from any node, and a banking API, for example, mentions the balances and limits of its own customers.
 * Message rules therefore require a known provider's status and wording. Responses from an LLM API can only refer to
 * the caller's account, so they are matched more loosely.
 *
 * Collected in December 2026 from provider and gateway documentation and from captured responses.
 */
export const REFUSAL_RULES: readonly RefusalRule[] = [
  {
    refusal: 'closed',
    text: /rate limit ".{0,512}" is (closed until a call succeeds|paused by a person)/i,
    example: 'Rate-Limited Chat Model, while its rate limit is blocked or paused',
  },
  {
    refusal: 'closed',
    code: /insufficient_(quota|credits?)|^exceeded_current_quota|^credit_balance|^(enforced|contract|organization|project)_(spend|usage)_limit|^billing_(error|hard_limit|disabled)|^Arrearage$|^AccountOverdue/i,
    example:
      'OpenAI `insufficient_quota`, Anthropic `enforced_spend_limit_reached`, Alibaba `Arrearage`',
  },
  {
    refusal: 'too_large',
    code: /request_too_large|context_length_exceeded|weight_exceeds_budget/i,
    example: 'Anthropic `request_too_large`, OpenRouter `weight_exceeds_budget`',
  },
  {
    refusal: 'too_large',
    text: /request (is )?too large/i,
    example: 'OpenAI and Groq "Request too large ... Limit 30000, Requested 61337"',
  },
  {
    refusal: 'overloaded',
    code: /overloaded|ModelNotReady|^capacity_exceeded$/i,
    example:
      'Anthropic `overloaded_error`, AWS Bedrock `ModelNotReadyException`, Groq 498 `capacity_exceeded`',
  },
  {
    refusal: 'rate_limited',
    statuses: [402, 403, 429],
    hasWait: true,
    example: 'GitHub 403 with Retry-After, OpenRouter 402 with Retry-After',
  },
  {
    refusal: 'rate_limited',
    code: /in_flight_budget/i,
    example: 'OpenRouter `in_flight_budget_exhausted`',
  },
  {
    refusal: 'closed',
    statuses: [402, 403, 429],
    text: /^(?!.*\b(card|customer|wallet)\b).*(\bcredits (are|have been) (depleted|exhausted|used up)|\b(requires more|out of|insufficient|add( more)?|purchase|monthly included) credits|please add funds|^credit limit exceeded|^(402 )?insufficient balance$|key limit exceeded)/i,
    example:
      'Gemini "Your prepayment credits are depleted", OpenRouter "This request requires more credits" and "Key limit exceeded", DeepSeek "Insufficient Balance"',
  },
  {
    refusal: 'closed',
    statuses: [402],
    isModel: true,
    example: 'HTTP 402 from an LLM API',
  },
  {
    refusal: 'rate_limited',
    code: /rate_?limit|request_?limit|throttl|TooManyRequests|RESOURCE_EXHAUSTED|^(Service)?QuotaExceeded|dailyLimit|Per(Second|Minute|Hour|Day)|slow_down|ramp_limit/i,
    example:
      'OpenAI `rate_limit_exceeded`, Gemini `RESOURCE_EXHAUSTED`, AWS `ThrottlingException` and `ServiceQuotaExceededException`',
  },
  {
    refusal: 'rate_limited',
    statuses: [400],
    text: /exceeds the service quota/i,
    example: 'AWS 400 "exceeds the service quota"',
  },
  {
    refusal: 'closed',
    statuses: [400, 403],
    text: /your credit balance is too low|your specified (\w+ )?API usage limits|used all available credits/i,
    example:
      'Anthropic 400 "Your credit balance is too low", xAI 403 "used all available credits or reached its monthly spending limit"',
  },
  {
    refusal: 'closed',
    statuses: [400, 401, 403, 412, 422, 429],
    isModel: true,
    text: NO_MONEY,
    example:
      'LiteLLM 422 "Budget has been exceeded", SiliconFlow 403 "account balance is insufficient", Fireworks 412 "reaching the monthly spending limit"',
  },
  {
    refusal: 'closed',
    statuses: [429],
    text: /credit balance|insufficient (balance|credits|quota)|(no|all available|out of) credits|exceeded your current quota|spend(ing)? limit/i,
    example:
      'OpenAI "You exceeded your current quota", Z.ai "Insufficient balance or no resource package"',
  },
  { refusal: 'rate_limited', statuses: [429], example: 'HTTP 429 from any service' },
  { refusal: 'overloaded', statuses: [529], example: 'HTTP 529' },
  {
    refusal: 'overloaded',
    statuses: [503],
    hasWait: true,
    example: 'HTTP 503 with Retry-After',
  },
  {
    refusal: 'overloaded',
    statuses: [500, 502, 503, 504],
    text: BUSY,
    example: 'Gemini "The model is overloaded", Ollama "maximum pending requests exceeded"',
  },
  {
    refusal: 'overloaded',
    isModel: true,
    text: BUSY,
    example: 'the same messages from an LLM API, with any status',
  },
  {
    refusal: 'overloaded',
    statuses: [503],
    isModel: true,
    example: 'HTTP 503 in a model or LLM provider node, but not in HTTP Request',
  },
  {
    refusal: 'rate_limited',
    statuses: [undefined, 403, 503],
    text: /(rate|request) limit (is |was )?(reached|exceeded)|exceeded .{0,20}(rate|request) limit|too many requests/i,
    example: 'n8n "OpenAI: Rate limit reached" on an error output',
  },
];

/** Classifies an error response. Returns undefined for an ordinary error that matches no rule. */
export function readRefusal(answer: Answer): Refusal | undefined {
  return REFUSAL_RULES.find((rule) => fits(rule, answer))?.refusal;
}

function fits(rule: RefusalRule, { status, codes, texts, hasWait, isModel }: Answer): boolean {
  const { statuses, code, text } = rule;
  if (statuses && !statuses.includes(status)) return false;
  if ((rule.hasWait && !hasWait) || (rule.isModel && !isModel)) return false;
  if (code && !codes.some((each) => code.test(each))) return false;
  return !text || [...texts, ...(isModel ? codes : [])].some((each) => text.test(each));
}

import { textOfContent } from '../providers/promptMessages';
import { COMPACT_PREFIX } from './store';

/** An LLM response as plain data, from which the library that sent the request can rebuild it. */
export interface PlainResponse {
  readonly text: string;
  /** The response message. `content` has the format of `PromptMessage.content`, and all other fields are opaque. */
  readonly message: Readonly<Record<string, unknown>>;
}

/** The properties of an LLM response that determine whether it may be cached. */
export interface ResponseFacts {
  readonly text: string;
  readonly callsTools: boolean;
  /** The provider's raw finish reasons. Empty if it reported none. */
  readonly finishReasons: readonly string[];
  /** Whether the response contains a refusal or a malformed tool call, or was cut off without a finish reason. */
  readonly isFaulty: boolean;
  /** The text that chat memory will store for this response. Undefined if the agent goes on to call tools. */
  readonly finalText: string | undefined;
}

/**
 * Finish reasons of a complete response. Providers keep adding reasons for limits and filters, so an unknown reason
 * counts as incomplete. The reasons of a stream's chunks may arrive concatenated.
 */
const COMPLETE =
  /^(?:stop(?:_sequence)?|end(?:_turn)?|eos(?:_token)?|completed?|tool_(?:calls?|use)|function_call|finish_reason_unspecified){1,10}$/i;

/** False for a truncated, empty, filtered or refused response. */
export function isReusable({ text, callsTools, finishReasons, isFaulty }: ResponseFacts): boolean {
  const isEmpty = !callsTools && text.trim() === '';
  return !isEmpty && !isFaulty && finishReasons.every((reason) => COMPLETE.test(reason));
}

/** Shorter strings are not worth deduplicating. */
const MIN_SHARED_LENGTH = 64;
const REFERENCE = '\0';

/**
 * Serialises a response for the cache. Responses often repeat their text in several fields, so the compact format
 * stores each long string once. A response without repetition is stored as plain JSON.
 */
export function serializeResponse(response: PlainResponse): string {
  const { text, message } = response;
  const omitsText = text.length >= MIN_SHARED_LENGTH && text === textOfContent(message.content);
  const strings = new Map<string, number>();
  let hasRepetition = omitsText;
  const body = JSON.stringify(omitsText ? { message } : response, (_name, value: unknown) => {
    if (typeof value !== 'string') return value;
    if (value.length < MIN_SHARED_LENGTH && !value.startsWith(REFERENCE)) return value;
    if (strings.has(value)) hasRepetition = true;
    else strings.set(value, strings.size);
    return `${REFERENCE}${strings.get(value)}`;
  });
  if (!hasRepetition) return JSON.stringify(response);
  return `${COMPACT_PREFIX}${JSON.stringify([...strings.keys()])}\n${body}`;
}

/** Parses a cached response. Returns undefined if this release does not recognise its format. */
export function parseResponse(stored: string): PlainResponse | undefined {
  try {
    const { text, message } = parseEitherForm(stored) as Partial<PlainResponse>;
    return message && { text: text ?? textOfContent(message.content), message };
  } catch {
    return undefined;
  }
}

function parseEitherForm(stored: string): unknown {
  if (!stored.startsWith(COMPACT_PREFIX)) return JSON.parse(stored);
  const [table = '', body = ''] = stored.slice(COMPACT_PREFIX.length).split('\n');
  const strings = JSON.parse(table) as string[];
  return JSON.parse(body, (_name, value: unknown) =>
    typeof value === 'string' && value.startsWith(REFERENCE)
      ? strings[Number(value.slice(REFERENCE.length))]
      : value,
  );
}

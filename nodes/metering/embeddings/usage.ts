import { type CallUsage, readCharges } from '../../../src/internal';
import { fieldsOf } from '../../internals/langchain';
import { firstOf } from '../../shared/errors';

/** Names of request fields that hold options instead of text to embed. */
const OPTION = /model|type|format|role|keep_alive|truncate/i;

/** Counts the characters of the text to embed, in a request of any provider's format. */
export function charsIn(input: unknown): number {
  if (typeof input === 'string') return input.length;
  return Object.entries(fieldsOf(input)).reduce(
    (sum, [name, value]) => (OPTION.test(name) ? sum : sum + charsIn(value)),
    0,
  );
}

/**
 * The paths at which providers report token counts in a response. LangChain sends Vertex AI one text per request, so
 * only the first prediction is read.
 */
const TOKENS = [
  'usage.prompt_tokens',
  'usage.promptTokens',
  'usage.total_tokens',
  'usageMetadata.promptTokenCount',
  'meta.billedUnits.inputTokens',
  'predictions.0.embeddings.statistics.token_count',
  'inputTextTokenCount',
  'prompt_eval_count',
];

/** For Cohere models, Bedrock reports the token count only in this header. */
const BEDROCK_TOKENS_HEADER = 'x-amzn-bedrock-input-token-count';

/** @param estimate the token count to use if the provider reports none */
export function readUsage(
  body: unknown,
  headers: ReadonlyMap<string, string> | undefined,
  estimate: number,
): CallUsage {
  const counts = TOKENS.map((path) =>
    path.split('.').reduce((of, name) => fieldsOf(of)[name], body),
  );
  const reported = firstOf([...counts, Number(headers?.get(BEDROCK_TOKENS_HEADER))], (count) =>
    // Some servers report 0 when they do not know the usage.
    Number.isSafeInteger(count) && Number(count) > 0 ? Number(count) : undefined,
  );
  return {
    ...readCharges({ usages: [fieldsOf(fieldsOf(body).usage)], headers }),
    input: reported ?? estimate,
    output: 0,
    by: reported === undefined ? 'estimate' : 'provider',
  };
}

/*
 * Prices of the chat models that were released after the bundled version of genai-prices, in that library's format.
 * They apply only to a model that no price list has. A test fails for an entry that the library has made redundant.
 *
 * Token prices are in dollars per million. Search fees are those that the library lists for the vendor's other models.
 */

/** The day on which the entries were last compared with their sources. */
export const SUPPLEMENT_DATE = '2027-01-02';

interface TokenPrices {
  readonly input: number;
  readonly cached: number;
  readonly output: number;
}

/** Matches a model and its dated snapshots, but not a variant such as `-pro`, which has other prices. */
const named = (id: string) => ({
  id,
  match: { or: [{ equals: id }, { starts_with: `${id}-20` }, { starts_with: `${id}@20` }] },
});

/** Above this number of prompt tokens, OpenAI charges higher rates for the whole request. */
const LONG_PROMPT = 272_000;

/** @param tiers the price of each service tier other than the standard one, as a multiple of the standard price */
function gpt(id: string, prices: TokenPrices, tiers: Readonly<Record<string, number>> = {}) {
  const byLength = (base: number, longFactor: number) => ({
    base,
    tiers: [{ start: LONG_PROMPT, price: base * longFactor }],
  });
  const ratesAt = (factor: number) => ({
    input_mtok: byLength(prices.input * factor, 2),
    cache_read_mtok: byLength(prices.cached * factor, 2),
    cache_write_mtok: byLength(prices.input * 1.25 * factor, 2),
    output_mtok: byLength(prices.output * factor, 1.5),
  });
  return {
    ...named(id),
    prices: { ...ratesAt(1), web_searches_kcount: 10, storage_searches_kcount: 2.5 },
    price_variants: Object.entries(tiers).map(([tier, factor]) => ({
      when: { service_tier: tier },
      prices: ratesAt(factor),
    })),
  };
}

const claude = (id: string, { input, cached, output }: TokenPrices) => ({
  ...named(id),
  prices: {
    input_mtok: input,
    cache_read_mtok: cached,
    cache_write_mtok: input * 1.25,
    cache_write_1h_mtok: input * 2,
    output_mtok: output,
    web_searches_kcount: 10,
  },
});

const gemini = (id: string, { input, cached, output }: TokenPrices) => ({
  ...named(id),
  prices: {
    input_mtok: input,
    cache_read_mtok: cached,
    output_mtok: output,
    web_searches_kcount: 14,
  },
});

/** The models of each provider, by its ID in genai-prices. */
export const SUPPLEMENT = {
  // developers.openai.com/api/docs/models and its page for each model. The long-context and cache rates of Astra are
  // from a copy of OpenAI's pricing table, and from github.com/BerriAI/litellm/discussions/58200.
  openai: [
    gpt('gpt-6.1-terra', { input: 1, cached: 0.05, output: 5 }, { flex: 0.5, fast: 2 }),
    gpt('gpt-6.2-sol', { input: 2, cached: 0.1, output: 10 }, { fast: 2 }),
    gpt('gpt-6.2-astra', { input: 8, cached: 0.4, output: 40 }),
    gpt('gpt-6.3-astra', { input: 8, cached: 0.4, output: 40 }),
  ],
  // Anthropic's list prices as quoted by docs.laozhang.ai/en/announcements, and by docs.sim.ai/models (Fable) or
  // docs.apiyi.com/news/claude-5-6-launch.
  anthropic: [
    claude('claude-fable-5-2', { input: 8, cached: 0.2, output: 40 }),
    claude('claude-opus-5-6', { input: 4, cached: 0.2, output: 20 }),
    claude('claude-sonnet-5-6', { input: 2, cached: 0.1, output: 10 }),
  ],
  // Google's list prices as quoted by docs.sim.ai/models/google, docs.laozhang.ai/en/announcements, wavespeed.ai (Neon)
  // and github.com/BerriAI/litellm/discussions/50970 (Carbon, whose launch discount ended in November 2026).
  google: [
    gemini('gemini-4-carbon', { input: 4, cached: 0.2, output: 20 }),
    gemini('gemini-4-hydrogen', { input: 1.5, cached: 0.075, output: 7.5 }),
    gemini('gemini-4-neon', { input: 3, cached: 0.15, output: 15 }),
    gemini('gemini-helium', { input: 1.5, cached: 0.075, output: 7.5 }),
  ],
};

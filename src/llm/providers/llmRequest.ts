/** Content other than text, whose tokens may have their own price. */
export type Modality = 'audio' | 'image' | 'video';

/** A tool that the provider runs itself and bills per call. */
export type HostedTool = 'webSearch' | 'fileSearch' | 'codeExecution' | 'imageGeneration';

/** A measure other than tokens by which some models are billed. */
export type Unit = 'audioSeconds' | 'pages' | 'annotatedPages';

/** The options of a request that affect its cost. */
export interface BilledOptions {
  /** The requested service tier, such as `flex` or `priority`. */
  readonly serviceTier?: string | undefined;
  /** The requested TTL of the provider's prompt cache. */
  readonly cacheTtl?: '5m' | '1h' | undefined;
  /** The number of completions requested, if more than one. */
  readonly choices?: number | undefined;
  readonly inputModalities?: readonly Modality[] | undefined;
  readonly outputModalities?: readonly Modality[] | undefined;
  /** Reasoning tokens that `maxOutput` does not cover. Infinity if they have no limit. */
  readonly extraReasoning?: number | undefined;
  readonly hostedTools?: readonly HostedTool[] | undefined;
  /** The maximum number of calls across all `hostedTools`. */
  readonly maxToolCalls?: number | undefined;
  /** The model searches the web for every request, and its response does not report the search. */
  readonly alwaysSearches?: boolean | undefined;
  /** The provider adds input of unknown length, such as a stored conversation. */
  readonly hasHiddenInput?: boolean | undefined;
}

/** A library-independent description of an LLM request that is about to be sent. */
export interface ModelRequest extends BilledOptions {
  readonly model: string;
  /** The estimated number of prompt tokens. */
  readonly input: number;
  /** The largest number of output tokens to expect: `maxOutput` if set, otherwise a configured default. */
  readonly output: number;
  /** The output token limit set in the request, if any. */
  readonly maxOutput?: number | undefined;
  /**
   * Whether the request may run under a budget even if it has no known price, in which case it is recorded as unpriced.
   * Used for image and audio requests, most of which are not billed by tokens, and for a background request whose
   * usage will not be seen.
   */
  readonly mayBeUnpriced?: boolean | undefined;
}

/** Token counts for one modality. They are included in the `CallUsage` fields of the same name. */
export interface ModalityTokens {
  readonly input?: number | undefined;
  readonly cached?: number | undefined;
  readonly output?: number | undefined;
}

/** The tokens, tool calls and charges of a finished LLM request. */
export interface CallUsage {
  /** Prompt tokens, including tokens read from or written to the provider's prompt cache. */
  readonly input: number;
  readonly cached?: number | undefined;
  readonly written?: number | undefined;
  /**
   * How many of the tokens written to the prompt cache (`written`) have a one-hour TTL. Undefined if the provider does
   * not say.
   */
  readonly writtenForHour?: number | undefined;
  /** Output tokens. Undefined if the provider reported no usage and the response has no text to estimate from. */
  readonly output?: number;
  readonly modalities?: Readonly<Partial<Record<Modality, ModalityTokens>>> | undefined;
  readonly toolCalls?: Readonly<Partial<Record<HostedTool, number>>> | undefined;
  readonly units?: Readonly<Partial<Record<Unit, number>>> | undefined;
  /**
   * The separately billed steps that the token counts add up, such as a compaction or the turn of an advisor model. The
   * first step is the response itself. Undefined if there is only that step.
   */
  readonly steps?: readonly (CallUsage & { readonly model?: string | undefined })[] | undefined;
  /** Whether the provider may bill more or less than these counts, for example because it reported an unknown count. */
  readonly isUncertain?: boolean | undefined;
  /** The tier that served the request, which may differ from the requested one. */
  readonly serviceTier?: string | undefined;
  /** The cost in dollars, if the provider reports it. */
  readonly cost?: number | undefined;
  /** Whether `cost` comes from LiteLLM, which reports a cost for every model that it can price. */
  readonly isFromLiteLlm?: boolean | undefined;
  /** A gateway's fee in dollars on top of the model's price, if the gateway reports only the fee. */
  readonly fee?: number | undefined;
  /** `provider`: reported in the response. `estimate`: derived from the length of the prompt and the response. */
  readonly by: 'provider' | 'estimate';
}

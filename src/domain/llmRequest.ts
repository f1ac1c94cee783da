/** Content other than text, whose tokens may have their own price. */
export type Modality = 'audio' | 'image' | 'video';

/** A tool that the provider runs itself and bills per call. */
export type HostedTool = 'webSearch' | 'fileSearch' | 'codeExecution' | 'imageGeneration';

/** The options of a request that affect its cost. */
export interface BilledOptions {
  /** Such as `flex` or `priority`. */
  readonly serviceTier?: string | undefined;
  /** For how long the request asks the provider to cache its prompt. */
  readonly cacheTtl?: '5m' | '1h' | undefined;
  /** How many alternative responses it asks for, if more than one. */
  readonly choices?: number | undefined;
  readonly inputModalities?: readonly Modality[] | undefined;
  readonly outputModalities?: readonly Modality[] | undefined;
  /** Reasoning tokens that `maxOutput` does not cover. Infinity if they have no limit. */
  readonly extraReasoning?: number | undefined;
  readonly hostedTools?: readonly HostedTool[] | undefined;
  /** Limit for the calls of all `hostedTools` together. */
  readonly maxToolCalls?: number | undefined;
  /** The model searches the web for every request, and its response does not report the search. */
  readonly alwaysSearches?: boolean | undefined;
  /** The provider adds input of unknown length, such as a stored conversation. */
  readonly hasHiddenInput?: boolean | undefined;
}

/** An LLM request before it is sent, whichever library sends it. */
export interface ModelRequest extends BilledOptions {
  readonly model: string;
  /** Estimated tokens of the prompt. */
  readonly input: number;
  /** Tokens of the longest response to expect: `maxOutput`, else a configured default. */
  readonly output: number;
  /** The maximum that the request states, if it states one. */
  readonly maxOutput?: number | undefined;
  /** Most images and audio are not billed by tokens. Without a price such a request passes a budget, and counts as unpriced. */
  readonly mayBeUnpriced?: boolean | undefined;
}

/** The tokens of one modality. They are part of the fields of `CallUsage` with the same names. */
export interface ModalityTokens {
  readonly input?: number | undefined;
  readonly cached?: number | undefined;
  readonly output?: number | undefined;
}

/** What an LLM request used. */
export interface CallUsage {
  /** Includes the tokens that the provider read from its cache or wrote to it. */
  readonly input: number;
  readonly cached?: number | undefined;
  readonly written?: number | undefined;
  /** The part of `written` that is cached for one hour. Undefined if the provider does not say. */
  readonly writtenForHour?: number | undefined;
  /** Undefined when the provider reported nothing and the response has no text. */
  readonly output?: number;
  readonly modalities?: Readonly<Partial<Record<Modality, ModalityTokens>>> | undefined;
  readonly toolCalls?: Readonly<Partial<Record<HostedTool, number>>> | undefined;
  /** The tier that served the request, which may differ from the requested one. */
  readonly serviceTier?: string | undefined;
  /** Dollars, if the provider states the cost. */
  readonly cost?: number | undefined;
  /** `cost` comes from LiteLLM, which states it for all models that it has a price for. */
  readonly isFromLiteLlm?: boolean | undefined;
  /** Dollars that a gateway charges on top of the model's price, if it states only those. */
  readonly fee?: number | undefined;
  /** `provider`: reported in the response. `estimate`: derived from the length of the prompt and the response. */
  readonly by: 'provider' | 'estimate';
}

import type { Fields } from '../../../src/internal';

/*
 * Types for the parts of LangChain's objects that this package reads. n8n determines the LangChain version, so any
 * field may be missing.
 */

/** A chat message, from either a prompt or a response. */
export interface Message {
  readonly content?: unknown;
  readonly tool_calls?: unknown;
  readonly usage_metadata?: unknown;
  readonly response_metadata?: unknown;
}

export interface Generation {
  readonly text?: string;
  readonly message?: Message;
  readonly generationInfo?: unknown;
}

export interface LlmResult {
  readonly generations?: readonly (readonly Generation[])[];
  readonly llmOutput?: unknown;
}

/** The parameters of a request, as the model passes them to its callbacks. */
export interface StartParams {
  readonly invocation_params?: Fields;
}

/** Called before each LLM request, with its messages or prompts. */
type StartHandler<T> = (
  llm: unknown,
  given: readonly T[],
  runId: string,
  parentRunId?: string,
  params?: StartParams,
) => Promise<void>;

/**
 * A LangChain callback that can delay or reject a request. `awaitHandlers` makes the model wait for the callback, and
 * `raiseError` makes its errors fail the request. Use a plain object rather than a class instance, because functions
 * such as `announcing` copy the callback with a spread, which loses prototype methods.
 */
export interface BlockingCallback {
  /** Any name will do. LangChain wraps an unnamed callback in a new class at every request, which costs CPU time. */
  readonly name: string;
  readonly awaitHandlers: true;
  readonly raiseError: true;
  readonly handleChatModelStart: StartHandler<readonly Message[]>;
  readonly handleLLMStart: StartHandler<string>;
  handleLLMEnd(result: LlmResult, runId: string): Promise<void>;
  handleLLMError(error: unknown, runId: string): Promise<void>;
}

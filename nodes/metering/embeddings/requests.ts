import { randomUUID } from 'node:crypto';

import { type PlainResponse, textIn } from '../../../src';
import type {
  EmbeddingsIdentity,
  EmbeddingsRequest,
  SendRequest,
} from '../../internals/embeddingsModels';
import { fieldsOf } from '../../internals/langchain';
import { baseUrlOf, limitNameOf } from '../../internals/modelIdentity';
import { modelNameIn, tokensOf } from '../measure';
import type { Endpoint, NodeMeter } from '../nodeMeter';
import { type Attempt, type PlainRequest, PlainRequests } from '../plainRequests';
import { observeCall } from '../responseHeaders';
import { factsOfVectors, packVectors, unpackVectors } from './storedVectors';
import { charsIn, readUsage } from './usage';

/** Half of what a task may store. The rest is left to chat responses, which cost far more for their size. */
const MAX_STORED_BYTES = 4 * 1024 * 1024;
/** By execution. */
const storedBytes = new WeakMap<object, number>();

/** The requests of one embeddings model. */
export class EmbeddingsRequests {
  private readonly plain: PlainRequests;
  private readonly model: string;
  private readonly endpoint: Endpoint;
  private readonly modelSettings: unknown;

  /** @param execution any object that is the same for all nodes of the execution */
  constructor(
    private readonly meter: NodeMeter,
    { provider, fields, settings }: EmbeddingsIdentity,
    private readonly execution: object,
  ) {
    this.plain = new PlainRequests(meter);
    this.model = modelNameIn(fields) ?? 'unknown';
    this.modelSettings = settings;
    this.endpoint = {
      provider,
      address: baseUrlOf(fields),
      isIdentified: true,
      rateLimitOf: (name) => limitNameOf(fields, name, provider),
    };
  }

  /** One call of `embedDocuments` or `embedQuery`. A refusal fails it, although Gemini's class catches all errors. */
  async call(run: (send: SendRequest) => Promise<unknown>): Promise<unknown> {
    const refusals: unknown[] = [];
    const vectors = await run((request) => this.send(request, refusals)).catch((error: unknown) => {
      throw refusals[0] ?? error;
    });
    if (refusals.length > 0) throw refusals[0];
    return vectors;
  }

  close(): Promise<void> {
    return this.plain.close();
  }

  private async send(request: EmbeddingsRequest, refusals: unknown[]): Promise<unknown> {
    const { endpoint, model } = this;
    const { settings } = this.meter.source;
    const input = tokensOf(charsIn(request.input), settings.charsPerToken);
    const errors = new Set<unknown>();
    const plain: PlainRequest<unknown> = {
      endpoint,
      request: { model, input, output: 0, maxOutput: 0 },
      canResend: true,
      reuse: {
        content: {
          model,
          settings: [this.meter.node.name, this.modelSettings, request.method],
          messages: [{ role: 'user', content: JSON.stringify(request.input) }],
        },
        isNeverAtFault: true,
        factsOf: factsOfVectors,
        restore: (stored) => request.responseOf(unpackVectors(stored)),
      },
      send: () => this.attempt(request, input, errors),
    };
    const response = await request.withRetries(async () => {
      try {
        return refusals.length > 0 ? undefined : await this.plain.send(plain);
      } catch (error) {
        // LangChain would retry a refusal, so it sees only the errors of the provider.
        if (errors.has(error)) throw error;
        return void refusals.push(error);
      }
    });
    if (refusals.length > 0) throw refusals[0];
    return response;
  }

  private async attempt(
    request: EmbeddingsRequest,
    estimate: number,
    errors: Set<unknown>,
  ): Promise<Attempt<unknown>> {
    const observed = observeCall(randomUUID());
    try {
      const result = await request.send();
      const body = request.bodyOf(result);
      const { response } = observed;
      const used = readUsage(body, response?.headers, estimate);
      const model = textIn(fieldsOf(body).model);
      return { outcome: { used, model, response, stored: this.pack(body) }, deliver: () => result };
    } catch (error) {
      errors.add(error);
      return {
        outcome: { error, response: observed.response },
        deliver() {
          throw error;
        },
      };
    } finally {
      observed.ended = true;
    }
  }

  private pack(body: unknown): PlainResponse | undefined {
    if (!this.meter.task?.reusesResponses) return undefined;
    const before = storedBytes.get(this.execution) ?? 0;
    const stored = before < MAX_STORED_BYTES ? packVectors(body) : undefined;
    if (stored) storedBytes.set(this.execution, before + String(stored.message.packed).length);
    return stored;
  }
}

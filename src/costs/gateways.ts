import { sha256 } from '../core/json';
import { currentTime, DAY_MS, HOUR_MS } from '../core/time';
import type { CallUsage } from '../domain/llmRequest';
import type { RedisClient, WithRedis } from '../redis/client';
import { RedisCache } from './redisCache';

/*
 * A gateway such as LiteLLM looks like any OpenAI-compatible server until one of its responses states a cost. What its
 * responses have shown is shared between processes in a hash of `Observation` by model.
 */

interface Observation {
  /** ms since 1970 */
  readonly at: number;
  /** Stated cost per `weightOf` tokens. Absent if the gateway stated no cost for this model. */
  readonly rate?: number | undefined;
  /** The highest ratio of a stated cost to the list price. */
  readonly markup?: number | undefined;
  readonly isFromLiteLlm?: boolean | undefined;
}

/** One cost cannot tell the rates of input and output apart. Output typically costs four times as much. */
const weightOf = ({ input, output = 0 }: CallUsage) => Math.max(1, input + 4 * output);

/** After this time a new response replaces an observation, and a model without a stated cost gets another try. */
const RENEW_MS = HOUR_MS;
const KEEP_MS = 90 * DAY_MS;
/** Smaller differences are rounding. */
const TOLERANCE = 1.01;

const cache = new RedisCache<Map<string, Observation>>();

/** What is known about the costs that one server states. Costs are in billionths of a dollar. */
export class Gateway {
  private constructor(
    private readonly withRedis: WithRedis,
    private readonly key: string,
    private readonly models: Map<string, Observation>,
  ) {}

  /**
   * @param address the base URL. It may be private, so only its hash is stored
   * @param isFresh whether to read Redis even if this process has just done so
   */
  static async load(
    redis: RedisClient,
    withRedis: WithRedis,
    address: string,
    isFresh = false,
  ): Promise<Gateway> {
    const base = address.replace(/(?:\/v1\/*|(?<!\/)\/+)$/, '');
    const key = redis.keys.gateway(sha256(base).slice(0, 32));
    if (isFresh) cache.expire(redis, key);
    const models = await cache.get(redis, key, async (known = new Map<string, Observation>()) => {
      const stored = await redis.ask((client) => client.hgetall(key));
      for (const [model, json] of Object.entries(stored)) {
        const observation = JSON.parse(json) as Observation;
        if (observation.at > (known.get(model)?.at ?? 0)) known.set(model, observation);
      }
      return known;
    });
    return new Gateway(withRedis, key, models);
  }

  /** Whether a response for this model is expected to state its cost. */
  statesCostOf(model: string): boolean {
    const seen = this.models.get(model);
    if (seen && isRecent(seen)) return seen.rate !== undefined;
    return seen?.rate !== undefined || [...this.models.values()].some((each) => each.isFromLiteLlm);
  }

  /** By how much its costs have exceeded the list price; 1 if they have not. */
  markupOf(model: string): number {
    const { markup = 1 } = this.models.get(model) ?? {};
    return markup > TOLERANCE ? markup : 1;
  }

  /** For a response that states no cost, such as a stream from LiteLLM: in proportion to an earlier response. */
  estimate(model: string, used: CallUsage): number | undefined {
    const { rate } = this.models.get(model) ?? {};
    return rate === undefined ? undefined : Math.round(rate * weightOf(used));
  }

  /** @param listed what the same request costs at list prices, if the model has any */
  noteStated(model: string, used: CallUsage, cost: number, listed: number | undefined): void {
    const seen = this.models.get(model);
    const markup = listed ? cost / listed : undefined;
    const isHigher = markup !== undefined && markup > this.markupOf(model) * TOLERANCE;
    if (seen?.rate !== undefined && isRecent(seen) && !isHigher) return;
    const { isFromLiteLlm } = used;
    this.note(model, { at: currentTime(), rate: cost / weightOf(used), markup, isFromLiteLlm });
  }

  /** A response could not be priced at all. */
  noteUnpriced(model: string): void {
    if (this.statesCostOf(model)) this.note(model, { at: currentTime() });
  }

  private note(model: string, observation: Observation): void {
    this.models.set(model, observation);
    // If this fails, other processes learn it from their own responses.
    this.withRedis((redis) =>
      redis.ask((client) =>
        Promise.all([
          client.hset(this.key, model, JSON.stringify(observation)),
          client.pexpire(this.key, KEEP_MS),
        ]),
      ),
    ).catch(() => undefined);
  }
}

const isRecent = ({ at }: Observation) => currentTime() - at < RENEW_MS;

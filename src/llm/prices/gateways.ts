import { sha256 } from '../../base/core/sha256';
import { currentTime, DAY_MS, HOUR_MS } from '../../base/core/time';
import type { RedisClient, WithRedis } from '../../base/redis/client';
import type { CallUsage } from '../providers/llmRequest';
import { RedisCache } from './redisCache';

/*
 * Learns which LLM gateways report costs. A gateway such as LiteLLM is indistinguishable from any other
 * OpenAI-compatible server until a response includes a cost. Processes share what they have seen through one Redis hash
 * per gateway, which maps model names to an `Observation`.
 */

interface Observation {
  /** When the response was seen, as Unix time in ms. */
  readonly at: number;
  /**
   * The reported cost per token, counting each output token four times (see `weightOf`). Absent if the gateway reported
   * no cost for this model.
   */
  readonly rate?: number | undefined;
  /** The highest recent ratio of the reported cost to the list price. */
  readonly markup?: number | undefined;
  readonly isFromLiteLlm?: boolean | undefined;
}

/**
 * Returns a token count in which output weighs four times as much as input, the typical price ratio. Separate input and
 * output rates cannot be derived from a single reported cost.
 */
const weightOf = ({ input, output = 0 }: CallUsage) => Math.max(1, input + 4 * output);

/**
 * How long the cost data for a gateway's model stays fresh, in ms. After that, the next response replaces the data. A
 * record that the gateway reports no cost for a model is also ignored after this time.
 */
const RENEW_MS = HOUR_MS;
const KEEP_MS = 90 * DAY_MS;
/** Markups of up to 1 % are treated as rounding errors. */
const TOLERANCE = 1.01;

const cache = new RedisCache<Map<string, Observation>>();

/** Tracks the costs that one OpenAI-compatible server reports in its responses, in billionths of a dollar. */
export class Gateway {
  private constructor(
    private readonly withRedis: WithRedis,
    private readonly key: string,
    private readonly models: Map<string, Observation>,
  ) {}

  /**
   * Loads what is known about the costs that an LLM gateway reports.
   *
   * @param address the gateway's base URL. It may be confidential, so only its hash is stored
   * @param isFresh whether to bypass the in-process cache and read from Redis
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

  /** Whether the gateway is expected to report a cost in its responses for this model. */
  statesCostOf(model: string): boolean {
    const seen = this.models.get(model);
    if (seen && isRecent(seen)) return seen.rate !== undefined;
    return seen?.rate !== undefined || [...this.models.values()].some((each) => each.isFromLiteLlm);
  }

  /** Returns the factor by which the gateway's reported costs have exceeded the list price, or 1 if they have not. */
  markupOf(model: string): number {
    const { markup = 1 } = this.models.get(model) ?? {};
    return markup > TOLERANCE ? markup : 1;
  }

  /** Extrapolates a cost from an earlier response. Used when a response reports no cost, as with LiteLLM streams. */
  estimate(model: string, used: CallUsage): number | undefined {
    const { rate } = this.models.get(model) ?? {};
    return rate === undefined ? undefined : Math.round(rate * weightOf(used));
  }

  /**
   * Records a cost that the gateway reported.
   *
   * @param listed the cost of the same request at list prices, if the model is listed
   */
  noteStated(model: string, used: CallUsage, cost: number, listed: number | undefined): void {
    const seen = this.models.get(model);
    const markup = listed ? cost / listed : undefined;
    const isHigher = markup !== undefined && markup > this.markupOf(model) * TOLERANCE;
    if (seen?.rate !== undefined && isRecent(seen) && !isHigher) return;
    const { isFromLiteLlm } = used;
    this.note(model, { at: currentTime(), rate: cost / weightOf(used), markup, isFromLiteLlm });
  }

  /**
   * Records that a response for this model could not be priced, so that later requests do not expect a reported cost.
   */
  noteUnpriced(model: string): void {
    if (this.statesCostOf(model)) this.note(model, { at: currentTime() });
  }

  private note(model: string, observation: Observation): void {
    this.models.set(model, observation);
    // Share the observation with other processes through Redis. A failed write is harmless, because they can learn the
    // same from their own LLM responses.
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

import type { IDataObject, IExecuteFunctions, INodeExecutionData } from 'n8n-workflow';

import { ExecutionMeter } from '../../../nodes/lib/metering/executionMeter';
import { httpAdapter } from '../../../nodes/lib/metering/http/adapter';
import { RateLimits } from '../../../src/llm/rateLimiter/rateLimits';
import { RedisClient } from '../../../src/base/redis/client';
import { type Provider, startProvider } from '../../support/llm/provider';
import { eventually } from '../../support/time/until';
import { NO_RETRY } from '../../support/engine/world';
import { useNodeRunner } from '../../support/nodes/useNodeRunner';
import { taskOperationsOf } from './taskOperations';

const NAME = 'openai {main}';
const CHOSEN = { __rl: true, mode: 'name', value: NAME };

describe('the Rate Limit resource', () => {
  const { world, n8n } = useNodeRunner();
  const operations = taskOperationsOf(world, n8n);
  let redis: RedisClient;
  let rateLimits: RateLimits;
  const providers: Provider[] = [];

  beforeAll(async () => {
    redis = await RedisClient.open(world.redis, 'fail_fast');
    rateLimits = new RateLimits(redis);
  });
  afterAll(async () => {
    redis.close();
    await Promise.all(providers.map((provider) => provider.stop()));
  });
  beforeEach(() => world.keys.clear());

  const rateLimit = (
    operation: string,
    parameters: IDataObject = {},
    items: INodeExecutionData[] = [{ json: {} }],
  ) =>
    operations.run(operation, items, { resource: 'rateLimit', rateLimit: CHOSEN, ...parameters });
  const create = (limits: IDataObject) =>
    rateLimit('createOrUpdate', { limits, options: { skipWarmUp: true } });
  const used = async () => (await rateLimits.state(NAME))?.minute;

  it('creates and reads a rate limit, and updates an existing limit unless told to keep it', async () => {
    const made = await create({ requestsPerMinute: 600, tokensPerMinute: 90_000 });
    expect(made.items[0]?.json).toEqual({
      rate_limit: NAME,
      result: 'created',
      warm_up_seconds: 0,
    });
    expect((await rateLimit('get')).items[0]?.json).toMatchObject({
      exists: true,
      open: true,
      paused: false,
      blocked_seconds: 0,
      calls_under_way: 0,
      used: { minute: { requests: 0, input_tokens: 0, output_tokens: 0 }, day: null },
      limits: { minute: { requests: 600, tokens: 90_000 }, adaptive: true, strict: false },
    });
    const kept = await rateLimit('createOrUpdate', {
      limits: { requestsPerMinute: 1 },
      options: { ifExists: 'keep' },
    });
    expect(kept.items[0]?.json.result).toBe('exists');
    expect((await rateLimits.state(NAME))?.limits.minute.requests).toBe(600);
    const updated = await rateLimit('createOrUpdate', {
      limits: { maxConcurrentCalls: 3, adaptiveConcurrency: false },
    });
    expect(updated.items[0]?.json.result).toBe('updated');
    expect((await rateLimits.state(NAME))?.limits).toMatchObject({
      minute: {},
      calls: 3,
      adaptive: null,
    });
  });

  it.each([true, false])(
    "can lower a rate limit that the trigger created, when the mock provider's `rateHeaders` option is %s",
    async (rateHeaders) => {
      const plan = { trigger: 'Trigger', timeZone: 'UTC', maxMs: 1000, reusesResponses: false };
      const meter = new ExecutionMeter({ ...plan, tasks: [], prices: [] }, world.redis);
      const provider = await startProvider({
        requestsPerMinute: 10_000,
        countsAs: 'openai',
        rateHeaders,
      });
      providers.push(provider);
      const uri = `${provider.url}/chat/completions`;
      const body = JSON.stringify({ model: 'gpt-5', messages: [{ role: 'user', content: 'Hi' }] });
      const post = { method: 'POST', body, headers: { authorization: 'Bearer sk-test' } };
      const send = async () => {
        const helpers = {
          request: async (_options: object) => await (await fetch(uri, post)).text(),
          requestWithAuthentication: (_type: string, options: object) => helpers.request(options),
        };
        const context = {
          helpers,
          getNode: () => ({ id: 'n', name: 'HTTP', type: 'n8n-nodes-base.httpRequest' }),
          getCredentials: async () => ({}),
          getWorkflow: () => ({ id: 'w' }),
          getMode: () => 'trigger',
          getExecutionId: () => '1',
          getInputData: () => [],
        } as unknown as IExecuteFunctions;
        await httpAdapter.execute?.(meter, context, async () => {
          await helpers.requestWithAuthentication('openAiApi', { ...post, uri });
          return [[]];
        });
      };
      await send();
      await send();
      const [name = '', ...others] = await rateLimits.names();
      expect([name, others]).toEqual([expect.stringMatching(/^openai_compatible:gpt-5:/), []]);
      const learned = (await rateLimits.state(name))?.provider?.requests?.limit;
      expect(learned).toBe(rateHeaders ? 10_000 : undefined);

      const { items } = await rateLimit('createOrUpdate', {
        rateLimit: { ...CHOSEN, mode: 'list', value: name },
        limits: { requestsPerMinute: 1 },
      });
      expect(items[0]?.json).toMatchObject({ result: 'updated', warm_up_seconds: 0 });
      // With rate limit headers, the limiter mirrors the provider's token bucket, which still has room for one request
      // under the new limit. Without them it uses a sliding window, which the earlier requests have already filled.
      if (rateHeaders) await send();
      await expect(send()).rejects.toThrow('try again in');
      expect(provider.calls).toHaveLength(rateHeaders ? 3 : 2);
    },
  );

  it('records whether Initial Limits or Create or Update set the limits', async () => {
    await rateLimit('waitForCapacity', { options: { initialLimits: { requestsPerDay: 5 } } });
    expect(await rateLimits.owners(NAME)).toMatchObject([{ owner: { via: 'initial_limits' } }]);
    await create({ requestsPerDay: 6 });
    expect(await rateLimits.owners(NAME)).toMatchObject([{ owner: { via: 'create_or_update' } }]);
  });

  it('names the invalid field in each validation error', async () => {
    const problem = async (parameters: IDataObject) =>
      (await rateLimit('createOrUpdate', parameters)).error?.message;
    expect(await problem({})).toBe('Limits is empty');
    expect(await problem({ limits: { requestsPerMinute: 0 } })).toMatch(
      /^Requests per Minute is below 1/,
    );
    expect(await problem({ rateLimit: { ...CHOSEN, value: ' ' } })).toBe('Rate Limit is empty');
    const none = await rateLimit('pause');
    expect(none.error?.message).toBe(`Rate Limit "${NAME}" does not exist`);
    expect((await rateLimit('get')).items[0]?.json).toEqual({ rate_limit: NAME, exists: false });
    await create({ inputTokensPerMinute: 100 });
    const wait = await rateLimit('waitForCapacity', { inputTokens: -1 });
    expect(wait.error?.message).toMatch(/^Input Tokens is/);
    const usage = await rateLimit('reportUsage', { reservation: 'nonsense' });
    expect(usage.error?.message).toMatch(/^Reservation was not returned by/);
  });

  it('resumes a paused rate limit, but keeps a provider-imposed block unless `clearBlock` is set', async () => {
    await create({ requestsPerMinute: 10 });
    await rateLimit('pause');
    await rateLimits.block(NAME, 60_000);
    expect(await rateLimits.state(NAME)).toMatchObject({ paused: true });
    await rateLimit('resume');
    const resumed = await rateLimits.state(NAME);
    expect(resumed?.paused).toBe(false);
    expect(resumed?.blockedMs).toBeGreaterThan(50_000);
    await rateLimit('resume', { clearBlock: true });
    expect(await rateLimits.state(NAME)).toMatchObject({ paused: false, blockedMs: 0 });
    await rateLimit('pause');
    const failed = await rateLimit('resume', { clearBlock: '={{ $json.missing }}' });
    expect(failed.error?.message).toContain('returned nothing');
    expect(await rateLimits.state(NAME)).toMatchObject({ paused: false });
  });

  it('reserves capacity for one item at a time, and replaces the reservation with the reported usage', async () => {
    await create({
      requestsPerMinute: 10,
      inputTokensPerMinute: 1000,
      outputTokensPerMinute: 1000,
    });
    const items = [{ json: { n: 1 } }, { json: { n: 2 } }];
    const ask = { inputTokens: '={{ $json.n * 100 }}', maxOutputTokens: 200 };
    const together = await rateLimit('waitForCapacity', ask, items);
    expect(together.error?.message).toMatch(/^Wait for Capacity received 2 items/);
    const waited: INodeExecutionData[] = [];
    for (const item of items) {
      waited.push(...(await rateLimit('waitForCapacity', ask, [item])).items);
    }
    expect(waited.map(({ json }) => json)).toEqual(
      items.map(({ json }) => ({
        ...json,
        rate_limit: {
          name: NAME,
          reservation: expect.any(String),
          waited_seconds: expect.any(Number),
        },
      })),
    );
    expect(await rateLimits.state(NAME)).toMatchObject({
      minute: { requests: 2, input: 0, output: 0 },
      reserved: { input: 300, output: 400 },
      calls: 2,
    });
    const report = { inputTokens: '={{ $json.n * 10 }}', outputTokens: 5 };
    const told = await rateLimit('reportUsage', report, waited);
    expect(told.items.map(({ json }) => json)).toEqual([
      { rate_limit: NAME, result: 'ended' },
      { rate_limit: NAME, result: 'ended' },
    ]);
    expect(await rateLimits.state(NAME)).toMatchObject({
      minute: { requests: 2, input: 30, output: 10 },
      reserved: { input: 0, output: 0 },
      calls: 0,
    });
    const again = await rateLimit('reportUsage', report, waited);
    expect(again.items[0]?.json.result).toBe('already');
    expect(await used()).toEqual({ requests: 2, input: 30, output: 10 });
  });

  it('fails with HTTP 429 after the maximum wait, and keeps no reservation', async () => {
    await create({ maxConcurrentCalls: 1 });
    await rateLimit('waitForCapacity');
    const late = await rateLimit('waitForCapacity', { maxWaitMinutes: 0.005 });
    expect(late.error?.message).toMatch(
      /could not admit .* Max Concurrent Calls is 1 \(HTTP 429, try again/,
    );
    expect(await rateLimits.state(NAME)).toMatchObject({ calls: 1, waiting: 0 });
    await create({ inputTokensPerMinute: 10 });
    const huge = await rateLimit('waitForCapacity', { inputTokens: 11 });
    expect(huge.error?.message).toMatch(/Input Tokens per Minute is 10, and it needs 11/);
  });

  it('records usage without a reservation, and blocks the rate limit after the provider rejects a request', async () => {
    await create({ requestsPerMinute: 10, inputTokensPerMinute: 1000 });
    const free = await rateLimit('reportUsage', { inputTokens: 40 });
    expect(free.items[0]?.json.result).toBe('charged');
    expect(await used()).toEqual({ requests: 1, input: 40, output: 0 });
    const refused = await rateLimit('reportUsage', { outcome: 'refused', retryAfterSeconds: 30 });
    expect(refused.items[0]?.json.result).toBe('blocked');
    const { blockedMs = 0 } = (await rateLimits.state(NAME)) ?? {};
    expect(blockedMs).toBeGreaterThan(25_000);
  });

  it('adds usage to the reservation that the trigger made for the task', async () => {
    await create({ requestsPerMinute: 10, inputTokensPerMinute: 1000 });
    const { items, settled } = await operations.deliveries(1, {
      // A retry would make a reservation of its own.
      ...NO_RETRY,
      rateLimit: { name: NAME, use: 'reserve', estimate: { requests: 5, input: 500 } },
    });
    const usage = { requests: 2, inputTokens: 30 };
    for (let call = 0; call < 2; call += 1) {
      const told = await rateLimit('reportUsage', usage, items);
      expect(told.items[0]?.json).toEqual({ rate_limit: NAME, result: 'noted' });
    }
    expect(await used()).toEqual({ requests: 5, input: 0, output: 0 });
    await settled();
    await eventually(async () => expect((await rateLimits.state(NAME))?.calls).toBe(0));
    expect(await used()).toEqual({ requests: 4, input: 60, output: 0 });
  });
});

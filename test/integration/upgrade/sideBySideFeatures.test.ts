import { supplyModel } from '../../../nodes/RateLimitedChatModel/supplyModel';
import * as engine from '../../../src';
import type { DeliveryItem, RunEnd } from '../../../src';
import { CALLBACK_SECRET, FEATURES_SINCE } from '../../fixtures/featureScene';
import { apiForEachTest } from '../../support/apiClients';
import { clientOf, INSTALLATION, itemsOf, runOf } from '../../support/engineClient';
import { createRateLimit, type LlmRequest, requestLlm } from '../../support/llmRequest';
import { signatureOf, startReceiver } from '../../support/receiver';
import { type Build, loadRelease, type Release, releasesSince } from '../../support/release';
import { awayFromMidnight } from '../../support/storedData';
import { until } from '../../support/until';
import {
  type MoreStart,
  TestHost,
  type TriggerOptions,
  worldForEachTest,
} from '../../support/world';
import { backlogsOf, GatedHost } from '../consumer/backlogs';

/*
 * During a rolling upgrade or a rollback, a released version and the current build work on the same data. These tests
 * cover the features added in 1.1.0. Each runs in both directions: the build `first` starts the work, and the build
 * `second` joins in or takes over.
 */

jest.setTimeout(60_000);

const world = worldForEachTest();
const startApi = apiForEachTest(world);
const today: Build = { engine, supplyModel };

const manualHost = () => new TestHost(() => undefined);
const unavailable: RunEnd = {
  kind: 'failed',
  error: { name: 'NodeApiError', message: 'HTTP 503', httpStatus: 503 },
};
const clientFor = (build: Build) => clientOf(build.engine, world);
const consume = (build: Build, options: TriggerOptions, host?: TestHost, more?: MoreStart) =>
  world.consume(options, host, { engine: build.engine, instance: INSTALLATION, ...more });

// Use a long debounce interval, so that two messages sent together are combined even if their delivery is slow.
const CHATS = { conversation: { from: 'data.chat', quietMs: 2000 }, retry: { baseMs: 100 } };
const say = (chat: string, text: string) =>
  world.plain.publish(
    'work',
    { task_id: text, intent: 'chat', data: { chat, text } },
    { messageId: text },
  );
const textsOf = (host: TestHost) =>
  itemsOf(host).map(({ data }) => (data as { text: string }).text);

const DIRECTIONS = releasesSince(FEATURES_SINCE).flatMap((version) => [
  { version, from: version, to: 'today' },
  { version, from: 'today', to: version },
]);

describe.each(DIRECTIONS)('a rolling deployment from $from to $to', ({ version, from }) => {
  let release: Release;
  let first: Build;
  let second: Build;
  beforeAll(async () => {
    release = await loadRelease(version);
    [first, second] = from === version ? [release, today] : [today, release];
  });
  afterEach(() => release.closeIdle());

  /**
   * Simulates a deployment: starts a trigger of the build `first`, calls `begin` to give it work, and replaces it with
   * a trigger of the build `second`. The first trigger stops consuming, but its running tasks continue.
   */
  async function takeOver(options: TriggerOptions, host: TestHost, begin: () => Promise<unknown>) {
    const leaving = await consume(first, { drainMs: 50_000, ...options }, host);
    await begin();
    const closed = leaving.close();
    await consume(second, options, host);
    return { closed };
  }

  test("a task running in one version counts towards its tenant's concurrency limit in the other version", async () => {
    const host = manualHost();
    const { dispatch, task } = clientFor(second);
    const { closed } = await takeOver({ tenantAtOnce: 1 }, host, async () => {
      await dispatch('work', { taskId: 'large 1', tenant: 'large' });
      await host.started(1);
    });
    await dispatch(
      'work',
      { taskId: 'large 2', tenant: 'large' },
      { taskId: 'small', tenant: 'small' },
    );
    await runOf(host, 'small');
    await until('it waits', async () => (await task('work', 'large 2')).waits_for === 'tenant');
    expect(itemsOf(host).map(({ task_id }) => task_id)).toEqual(['large 1', 'small']);
    (await runOf(host, 'large 1')).end();
    await runOf(host, 'large 2');
    await closed;
  });

  test("the second version takes over a tenant's backlog and runs each task exactly once", async () => {
    const host = new GatedHost();
    const { tasks, messages } = backlogsOf(world);
    const options = { tenantAtOnce: 1, prefetch: 5 };
    const leaving = await consume(first, { drainMs: 0, ...options }, host);
    const sent = await tasks('t', 80);
    await world.plain.waitForDepth('work', 0);
    await host.ran('t', 1);
    await leaving.close();
    await consume(second, options, host);
    await host.release().ran('t', sent.length);
    await until('all queues are empty', async () => (await messages()) === 0);
    expect(host.order.toSorted()).toEqual(sent.toSorted());
    expect(host.mostAtOnce.get('t')).toBe(1);
  });

  test("tasks started by one version count towards the tenant's per-minute limit in the other", async () => {
    const host = new TestHost();
    const { dispatch, task } = clientFor(second);
    const { closed } = await takeOver({ tenantPerMinute: 2 }, host, async () => {
      await dispatch('work', { taskId: 'eager 1', tenant: 'eager' });
      await host.started(1);
    });
    await closed;
    await dispatch(
      'work',
      ...['eager 2', 'eager 3'].map((taskId) => ({ taskId, tenant: 'eager' })),
    );
    await dispatch('work', { taskId: 'other', tenant: 'other' });
    await Promise.all([runOf(host, 'eager 2'), runOf(host, 'other')]);
    await until('it waits', async () => (await task('work', 'eager 3')).waits_for === 'tenant');
    expect(host.runs).toHaveLength(3);
  });

  test('a conversation loses no message, and a failed run is retried with the same messages', async () => {
    const host = manualHost();
    const { closed } = await takeOver(CHATS, host, async () => {
      await Promise.all([say('a', 'one'), say('a', 'two')]);
      await host.started(1);
    });
    await say('a', 'three');
    host.runs[0]?.end(unavailable);
    await closed;
    await until(
      'the retry and the later message',
      async () => {
        for (const run of host.runs.slice(1)) run.end({ kind: 'succeeded' });
        const later = textsOf(host).slice(1);
        return later.includes('one\ntwo') && later.some((text) => text.includes('three'));
      },
      30_000,
    );
  });

  test('a callback that failed in one version is delivered by the other, with the same ID and a valid signature', async () => {
    let status = 503;
    const receiver = await startReceiver(() => status);
    try {
      const callbacks = engine.readCallbackSettings({
        AGENT_SWARM_CALLBACK_URLS: receiver.url,
        AGENT_SWARM_CALLBACK_SECRET: CALLBACK_SECRET,
      });
      const { dispatch, complete, task } = clientFor(second);
      const callback = async () => (await task('work', 'report')).callbacks?.[0];
      const leaving = await consume(first, {}, manualHost(), { callbacks });
      await dispatch('work', { taskId: 'report', callbackUrl: `${receiver.url}/tasks` });
      const { delivery, end } = await runOf(leaving.host, 'report');
      await complete(delivery, { pages: 3 });
      end();
      await until('the failed callback', async () => (await callback())?.error);
      await leaving.close();
      status = 200;
      const failures = receiver.calls.length;
      await consume(second, {}, undefined, { callbacks });
      await until('the callback', async () => (await callback())?.state === 'called', 45_000);
      expect(receiver.calls).toHaveLength(failures + 1);
      expect(new Set(receiver.calls.map(({ headers }) => headers['webhook-id'])).size).toBe(1);
      for (const call of receiver.calls) {
        expect(call.json).toMatchObject({ task_id: 'report', state: 'done', result: { pages: 3 } });
        expect(call.headers['webhook-signature']).toBe(signatureOf(call, CALLBACK_SECRET));
      }
    } finally {
      await receiver.stop();
    }
  });

  test('an HTTP API task keeps its tenant and callback when it fails in one version and is retried in the other', async () => {
    const receiver = await startReceiver();
    try {
      const env = { AGENT_SWARM_CALLBACK_URLS: receiver.url };
      const more = { callbacks: engine.readCallbackSettings(env) };
      const options = { retry: { baseMs: 1500 } };
      const leaving = await consume(first, options, new TestHost(() => unavailable), more);
      const { post } = await startApi({ shop: { tenant: 'acme' } });
      await post('shop', { task_id: 'a', intent: 'a', callback_url: `${receiver.url}/a?b=c` });
      await leaving.settled(1);
      await leaving.close();
      const { host } = await consume(second, options, undefined, more);
      await receiver.waitFor(1);
      expect(itemsOf(host)).toMatchObject([{ tenant: 'acme' }]);
      expect(itemsOf(host)[0]?.swarm.message).not.toHaveProperty('headers');
      expect(receiver.calls).toMatchObject([{ path: '/a?b=c', json: { task_id: 'a' } }]);
      expect(receiver.calls[0]?.json.client).toBe(second === today ? 'shop' : undefined);
    } finally {
      await receiver.stop();
    }
  });

  test('one version can resume an execution that the other version suspended at Run in Parallel', async () => {
    const refs = ['a', 'b'];
    const waiting = { execution: '17', node: 'parallel', secret: 'secret of 17' };
    const host = manualHost();
    const resumed = new Promise((resolve) => {
      const resume = async (asked: object) => {
        resolve({ asked, children: await clientFor(second).runInParallel('work', refs, waiting) });
      };
      Object.assign(host, { resume });
    });
    const leaving = await consume(first, {}, manualHost());
    expect(await clientFor(first).runInParallel('work', refs, waiting)).toBeUndefined();
    const [a, b] = [await runOf(leaving.host, 'a'), await runOf(leaving.host, 'b')];
    await clientFor(first).complete(a.delivery, 'by the first');
    a.end();
    b.end(unavailable);
    await leaving.close();
    await consume(second, {}, host);
    await clientFor(second).complete((await runOf(host, 'b')).delivery, 'by the second');
    expect(await resumed).toMatchObject({
      asked: waiting,
      children: [{ result: 'by the first' }, { result: 'by the second' }],
    });
    expect(host.runs).toHaveLength(1);
  });

  describe('LLM requests', () => {
    beforeEach(async () => {
      await awayFromMidnight(20_000);
      await createRateLimit(first, world.redis);
      // Silence the error that LangChain logs for each rejected request.
      jest.spyOn(console, 'error').mockReturnValue();
    });

    const ask = (
      build: Build,
      item: DeliveryItem,
      prompt: string,
      more: Partial<LlmRequest> = {},
    ) =>
      requestLlm(build, world.redis, item, {
        ...{ prompt, respond: () => `${prompt}, by the ${build === first ? 'first' : 'second'}` },
        ...more,
      });

    test('a response cached by one version is reused by a retry in the other, but only for the same prompt', async () => {
      const { host } = await consume(first, { retry: { baseMs: 100 } }, manualHost());
      await clientFor(first).dispatch('work', { taskId: 'report' });
      const attempt = await runOf(host, 'report');
      await ask(first, attempt.item, 'Plan');
      attempt.end(unavailable);
      await host.started(2);
      const retry = itemsOf(host)[1] as DeliveryItem;
      expect(await ask(second, retry, 'Plan')).toBe('Plan, by the first');
      expect(await ask(second, retry, 'Write')).toBe('Write, by the second');
    });

    test('a retry in another version reuses a cached response only if it is complete and the prompt is identical', async () => {
      const { host } = await consume(first, { retry: { baseMs: 100 } }, manualHost());
      await clientFor(first).dispatch('work', { taskId: 'report' });
      const attempt = await runOf(host, 'report');
      const long = 'word '.repeat(100);
      const saying = (text: string) => ({ respond: () => text });
      await ask(first, attempt.item, 'Write', saying(`Stored ${long}`));
      await ask(first, attempt.item, 'Review', saying(''));
      await ask(first, attempt.item, `Order ${Date.now()}`);
      attempt.end(unavailable);
      await host.started(2);
      const retry = itemsOf(host)[1] as DeliveryItem;
      // The released version cannot read the compact format in which the current build caches long responses. So expect
      // the cached response after an upgrade, but a new LLM request after a rollback.
      const written = `${first === release ? 'Stored' : 'New'} ${long}`;
      expect(await ask(second, retry, 'Write', saying(`New ${long}`))).toBe(written);
      expect(await ask(second, retry, 'Review')).toBe('Review, by the second');
      expect(await ask(second, retry, `Order ${Date.now() + 1}`)).toMatch(/by the second$/);
    });

    test('a budget counts what both versions have reserved and spent, and both report the same costs', async () => {
      const { host } = await consume(first, {}, manualHost());
      const tasks = ['one', 'two'].map((taskId) => ({ taskId, tenant: 'north' }));
      await clientFor(first).dispatch('work', ...tasks);
      const [one, two] = [(await runOf(host, 'one')).item, (await runOf(host, 'two')).item];
      const budget = { maxCostPerTenant: 0.25 };
      const costsOf = ({ engine: { withRedis, readCosts } }: Build) =>
        withRedis(world.redis, (redis) => readCosts(redis));
      const counted = (calls: number) =>
        until('the costs', async () => (await costsOf(today)).total?.calls === calls);

      await ask(second, two, 'Plan', { budget });
      await counted(1);
      let whileInFlight: unknown;
      const respond = async () => {
        whileInFlight = await ask(second, two, 'Write', { budget }).catch(engine.messageOf);
        return 'Planned';
      };
      await ask(first, one, 'Plan', { budget, respond });
      // The two versions word their errors differently.
      expect(whileInFlight).toMatch(/may use up the budget|have reserved the remaining budget/);
      await counted(2);
      await expect(ask(second, two, 'Write', { budget })).rejects.toThrow(
        /\$0\.20 (are|has been) spent/,
      );
      const released = await costsOf(release);
      expect(released.tenants).toEqual([{ tenant: 'north', cost_usd: 0.2 }]);
      expect(await costsOf(today)).toMatchObject(released);
    });
  });
});

/**
 * An upgrade from 1.1.0 keeps all conversation guarantees. A rollback guarantees only that no message is lost, because
 * 1.1.0 cannot read the messages that the current build collects in Redis.
 */
describe('a conversation handled by release 1.1.0', () => {
  let release: Release;
  beforeAll(async () => {
    release = await loadRelease('1.1.0');
  });
  afterEach(() => release.closeIdle());

  test('has one run at a time during the upgrade, and no message is processed twice', async () => {
    const host = manualHost();
    const leaving = await consume(release, { drainMs: 50_000, ...CHATS }, host);
    await Promise.all([say('a', 'one'), say('a', 'two')]);
    await host.started(1);
    const closed = leaving.close();
    await consume(today, CHATS, host);
    await say('a', 'three');
    await say('b', 'other');
    (await runOf(host, 'b')).end();
    expect(textsOf(host)).toEqual(['one\ntwo', 'other']);
    host.runs[0]?.end(unavailable);
    await closed;
    for (const count of [3, 4]) {
      await host.started(count);
      host.runs[count - 1]?.end({ kind: 'succeeded' });
    }
    // Resend a message that was already processed. It must be dropped as a duplicate.
    await say('a', 'one');
    await say('a', 'four');
    await host.started(5);
    expect(textsOf(host).slice(2)).toEqual(['one\ntwo', 'three', 'four']);
  });

  test('does not process new messages while the retry of a failed run is waiting to be published', async () => {
    const { host, event } = await consume(today, {
      conversation: { from: 'data.chat', quietMs: 0 },
    });
    const key = await engine.withRedis(world.redis, async (redis) =>
      redis.keys.task(await engine.queueIdOfQueue(redis, 'work'), 'a'),
    );
    const retry = { state: 'retrying', published: 0, retry_at: Date.now() + 60_000 };
    await world.keys.client.hset(key, { ...retry, lines: 'one' });
    await say('a', 'two');
    await event('message_collected', ({ key }) => key === 'two');
    await say('b', 'other');
    await runOf(host, 'b');
    expect(textsOf(host)).toEqual(['other']);
    await world.keys.client.hset(key, { state: 'done' });
    await runOf(host, 'a');
  });

  test('can be cancelled by chat ID after the upgrade, along with its pending messages', async () => {
    const host = manualHost();
    const leaving = await consume(release, { drainMs: 0, ...CHATS }, host);
    await say('a', 'one');
    await host.started(1);
    await leaving.close();
    const { event } = await consume(today, CHATS, host);
    await say('a', 'two');
    await event('message_collected', ({ key }) => key === 'two');
    const { nameOf, withRedis } = clientFor(today);
    const chat = await nameOf('work', 'a');
    await withRedis((redis) => engine.cancelTask(redis, chat));
    expect(await clientFor(release).task('work', 'a')).toMatchObject({ state: 'canceled' });
    expect(await clientFor(today).task('work', 'two')).toMatchObject({ state: 'canceled' });
  });

  test('is not split between triggers while the old trigger runs alongside a new trigger', async () => {
    const [old, joined] = [await consume(release, CHATS), await consume(today, CHATS)];
    for (const text of ['one', 'two', 'three', 'four']) await say('a', text);
    await old.host.started(1);
    expect([textsOf(old.host), textsOf(joined.host)]).toEqual([['one\ntwo\nthree\nfour'], []]);
  });

  test('loses no pending messages after a rollback from the current build', async () => {
    const options = { conversation: { from: 'data.chat', quietMs: 0 }, prefetch: 1, drainMs: 0 };
    const leaving = await consume(today, options, manualHost());
    await say('a', 'running');
    await leaving.host.started(1);
    await say('a', 'in the mailbox');
    await say('b', 'in the lane');
    await world.plain.waitForDepth('work.lane.0', 1);
    await leaving.close();
    leaving.host.runs[0]?.end({ kind: 'succeeded' });
    const { host } = await consume(release, options);
    const answered = () => textsOf(host).flatMap((text) => text.split('\n'));
    const isAnswered = (text: string) => answered().includes(text);
    await until('both', async () => ['in the mailbox', 'in the lane'].every(isAnswered), 30_000);
  });
});

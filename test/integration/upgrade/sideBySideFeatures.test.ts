import { supplyModel } from '../../../nodes/RateLimitedChatModel/supplyModel';
import * as engine from '../../../src';
import type { DeliveryItem, RunEnd } from '../../../src';
import { CALLBACK_SECRET } from '../../support/releases/scenes/featureScene';
import { apiForEachTest } from '../../support/clients/apiClients';
import { clientOf, INSTALLATION, itemsOf, runOf } from '../../support/engine/engineClient';
import { createRateLimit, type LlmRequest, requestLlm } from '../../support/llm/llmRequest';
import { signatureOf, startReceiver } from '../../support/mocks/receiver';
import {
  type Build,
  LAST_RELEASE,
  loadRelease,
  type Release,
} from '../../support/releases/release';
import { awayFromMidnight } from '../../support/releases/storedData';
import { eventually } from '../../support/time/until';
import {
  type MoreStart,
  TestHost,
  type TriggerOptions,
  useServers,
} from '../../support/engine/world';
import { backlogsOf, GatedHost } from '../engine/consumer/backlogs';

/*
 * During a rolling upgrade or a rollback, the previous release and the current build work on the same data. Each test
 * runs in both directions: the build `first` starts the work, and the build `second` joins in or takes over.
 */

const world = useServers();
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

const DIRECTIONS = [
  { from: LAST_RELEASE, to: 'today' },
  { from: 'today', to: LAST_RELEASE },
];

describe.each(DIRECTIONS)('a rolling deployment from $from to $to', ({ from }) => {
  let release: Release;
  let first: Build;
  let second: Build;
  beforeAll(async () => {
    release = await loadRelease();
    [first, second] = from === LAST_RELEASE ? [release, today] : [today, release];
  });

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
    await eventually(async () => expect((await task('work', 'large 2')).waits_for).toBe('tenant'));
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
    await eventually(async () => expect(await messages()).toBe(0));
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
    await eventually(async () => expect((await task('work', 'eager 3')).waits_for).toBe('tenant'));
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
    await eventually(() => {
      for (const run of host.runs.slice(1)) run.end({ kind: 'succeeded' });
      expect(textsOf(host).slice(1)).toEqual(
        expect.arrayContaining(['one\ntwo', expect.stringContaining('three')]),
      );
    });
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
      await eventually(async () =>
        expect(await callback()).toHaveProperty('error', expect.any(String)),
      );
      await leaving.close();
      status = 200;
      const failures = receiver.calls.length;
      await consume(second, {}, undefined, { callbacks });
      await eventually(async () => expect((await callback())?.state).toBe('called'));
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
      expect(receiver.calls[0]?.json.client).toBe('shop');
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

    test('a retry reuses the response that the other version has cached', async () => {
      const { host } = await consume(first, { retry: { baseMs: 100 } }, manualHost());
      await clientFor(first).dispatch('work', { taskId: 'report' });
      const responses = [];
      for (const [at, build] of [first, second, first, second].entries()) {
        await host.started(at + 1);
        const respond = () => `${'word '.repeat(100)}${at}`;
        const response = await ask(build, itemsOf(host)[at] as DeliveryItem, 'Plan', { respond });
        responses.push(response.at(-1));
        host.runs[at]?.end(unavailable);
      }
      expect(responses).toEqual(['0', '0', '0', '0']);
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
        eventually(async () => expect((await costsOf(today)).total?.calls).toBe(calls));

      await ask(second, two, 'Plan', { budget });
      await counted(1);
      let whileInFlight: unknown;
      const respond = async () => {
        whileInFlight = await ask(second, two, 'Write', { budget }).catch(engine.messageOf);
        return 'Planned';
      };
      await ask(first, one, 'Plan', { budget, respond });
      expect(whileInFlight).toMatch(/have reserved the remaining budget/);
      await counted(2);
      await expect(ask(second, two, 'Write', { budget })).rejects.toThrow(/\$0\.20 has been spent/);
      const released = await costsOf(release);
      expect(released.tenants).toEqual([{ tenant: 'north', cost_usd: 0.2 }]);
      expect(await costsOf(today)).toMatchObject(released);
    });
  });
});

import { maxLife } from '../../../../src/base/domain/settings';
import { replay } from '../../../../src/engine/deadLetters/replay';
import { loadPayload, storePayload } from '../../../../src/engine/payloads/payloads';
import { withPublisher } from '../../../../src/base/rabbitmq/publisher';
import { withRedis, withRedisOf } from '../../../../src/base/redis/client';
import { dispatchAll } from '../../../support/engine/dispatchAll';
import { failingRuns } from '../../../support/engine/failingRuns';
import { NO_RETRY, settingsOf, TestHost, useServers } from '../../../support/engine/world';

const DAY_MS = 86_400_000;
const HOUR_MS = 3_600_000;
const SLACK_MS = 60_000;

describe('a payload that a task references', () => {
  const world = useServers({ per: 'file' });

  const store = (ttlMs: number) =>
    withRedis(world.redis, (open) =>
      storePayload(open, { kind: 'json', value: 'kept' }, { ttlMs }),
    );
  const left = async (claim: string) =>
    (await withRedis(world.redis, (open) => loadPayload(open, claim)))?.leftMs ?? 0;
  const endless = () => new TestHost(() => undefined);
  /** Returns a task's maximum lifetime plus its deduplication window, in ms. */
  const span = (options: object) => {
    const settings = settingsOf({ topology: { queue: 'any' }, ...options });
    return maxLife(settings) + settings.deduplicationMs;
  };

  it('is kept for all retries of the task, and then for its dead letter', async () => {
    const options = { retry: { attempts: 2, baseMs: 0, maxSnoozeMs: HOUR_MS } };
    const ref = await store(HOUR_MS);
    const apart = await store(HOUR_MS);
    const { host, settled } = await world.consume(options, endless());
    const body = { task_id: 'a', intent: 'x', ref: ref.claim, data_claim: apart.claim };
    await world.publishSigned('work', body, { 'x-swarm-claims': `${ref.claim} ${apart.claim}` });
    await host.started(1);
    for (const { claim } of [ref, apart]) {
      expect(await left(claim)).toBeGreaterThan(span(options) - SLACK_MS);
      expect(await left(claim)).toBeLessThan(10 * DAY_MS);
    }
    host.runs[0]?.end({ kind: 'failed', error: { name: 'Error', message: 'no' } });
    await host.started(2);
    expect(host.runs[1]?.items[0]).toMatchObject({ payload: 'kept', data: 'kept' });
    host.runs[1]?.end({ kind: 'failed', error: { name: 'Error', message: 'no' } });
    await settled(2);
    for (const { claim } of [ref, apart]) {
      expect(await left(claim)).toBeGreaterThan(30 * DAY_MS - SLACK_MS);
    }
  });

  it('keeps its TTL if the TTL is already long enough for the task', async () => {
    const long = await store(90 * DAY_MS);
    const short = await store(6 * DAY_MS);
    const options = { queue: 'own', retry: { attempts: 1 }, deadLetterPayloadMs: 0 };
    const { host, settled } = await world.consume(options, endless());
    for (const [index, { claim }] of [long, short].entries()) {
      const body = { task_id: String(index), intent: 'x', ref: claim };
      await world.publishSigned('own', body, { 'x-swarm-claims': claim });
    }
    await host.started(2);
    for (const run of host.runs)
      run.end({ kind: 'failed', error: { name: 'Error', message: 'no' } });
    await settled(2);
    expect(await left(long.claim)).toBeGreaterThan(90 * DAY_MS - SLACK_MS);
    expect(await left(short.claim)).toBeLessThanOrEqual(6 * DAY_MS);
  });

  it('is kept while the task is at a Wait node', async () => {
    const { claim } = await store(HOUR_MS);
    const options = { queue: 'waiting', waitLimitMs: 7 * DAY_MS };
    const { host, settled } = await world.consume(options, endless());
    const body = { task_id: 'w', intent: 'x', ref: claim };
    await world.publishSigned('waiting', body, { 'x-swarm-claims': claim });
    await host.started(1);
    host.runs[0]?.end({ kind: 'waiting' });
    const [first] = await settled(1);
    expect(first?.result.kind).toBe('waiting');
    expect(await left(claim)).toBeGreaterThan(7 * DAY_MS + span(options) - SLACK_MS);
  });

  it('does not expire while the task is delayed', async () => {
    const { claim: ref } = await store(HOUR_MS);
    const data = { text: 'x'.repeat(60_000) };
    const delayMs = 9 * DAY_MS;
    await world.plain.declare('later');
    const [result] = await dispatchAll(
      world.broker,
      [{ to: { kind: 'queue', queue: 'later' }, intent: 'x', ref, data, delayMs }],
      withRedisOf(world.redis),
    );
    if (!result?.ok || !result.claim) throw new Error('no claim');
    for (const claim of [ref, result.claim]) {
      expect(await left(claim)).toBeGreaterThan(delayMs + 7 * DAY_MS - SLACK_MS);
    }
  });

  it('is kept while the task is requeued for a rate limit', async () => {
    const { claim } = await store(HOUR_MS);
    const rateLimit = { name: 'missing', use: 'reserve' } as const;
    const options = { queue: 'limited', rateLimit, holdMs: 100 };
    const { host, settled } = await world.consume(options, endless());
    const body = { task_id: 'l', intent: 'x', ref: claim };
    await world.publishSigned('limited', body, { 'x-swarm-claims': claim });
    expect((await settled(1))[0]?.result.kind).toBe('requeued');
    expect(host.runs).toHaveLength(0);
    expect(await left(claim)).toBeGreaterThan(span({}) - SLACK_MS);
  });

  it('gets at least the default TTL of seven days when the task is replayed', async () => {
    const { claim } = await store(HOUR_MS);
    const options = { queue: 'lost', deadLetterPayloadMs: 0, ...NO_RETRY };
    const { settled, close } = await world.consume(options, failingRuns(1));
    const body = { task_id: 'r', intent: 'x', ref: claim };
    await world.publishSigned('lost', body, { 'x-swarm-claims': claim });
    await settled(1);
    await close();
    const queue = { broker: world.broker, queue: 'lost.dead' };
    const { replayed } = await withPublisher(world.broker, (publisher) =>
      replay(queue, publisher, withRedisOf(world.redis), {}),
    );
    expect(replayed).toBe(1);
    expect(await left(claim)).toBeGreaterThan(7 * DAY_MS - SLACK_MS);
  });
});

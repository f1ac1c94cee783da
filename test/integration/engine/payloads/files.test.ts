import type { Readable } from 'node:stream';

import { UnavailableError } from '../../../../src/base/core/errors';
import { DAY_MS, HOUR_MS, MINUTE_MS } from '../../../../src/base/core/time';
import { MAX_FILE_BYTES } from '../../../../src/base/domain/files';
import type { DeliveryItem } from '../../../../src/base/domain/host';
import { withRedis, withRedisOf } from '../../../../src/base/redis/client';
import { discardMessages } from '../../../../src/engine/deadLetters/discard';
import { replay } from '../../../../src/engine/deadLetters/replay';
import type { DispatchRequest } from '../../../../src/engine/dispatch/request';
import {
  copyFile,
  openFiles,
  releaseFiles,
  storeFiles,
  takeFiles,
} from '../../../../src/engine/payloads/filePayloads';
import { readFileTotals, sweepFiles } from '../../../../src/engine/payloads/fileSweep';
import { storePayload } from '../../../../src/engine/payloads/payloads';
import { reportExecutionEnd } from '../../../../src/engine/tasks/outcomes/reportOutcome';
import { withPublisher } from '../../../../src/base/rabbitmq/publisher';
import { dispatchAll } from '../../../support/engine/dispatchAll';
import {
  attached,
  expirePayloadsSoon,
  fileOf,
  MemoryFileStore,
} from '../../../support/engine/files';
import {
  CHILDREN,
  childIn,
  childrenOf,
  consumeWith,
  declareQueue,
  FAILED,
  fanOutFrom,
  liveToken,
  report,
  startParents,
  SUCCEEDED,
  untilJoinEnded,
} from '../../../support/engine/groups';
import { outputOf } from '../../../support/engine/outputs';
import { NO_RETRY, TestHost, useServers } from '../../../support/engine/world';
import { loadRelease } from '../../../support/releases/release';
import { eventually } from '../../../support/time/until';

const world = useServers();
let store: MemoryFileStore;
beforeEach(() => void (store = new MemoryFileStore()));

const SOON = 10 * MINUTE_MS;
const endless = () => new TestHost(() => undefined);

const request = async (
  content: string,
  more: Partial<DispatchRequest> = {},
): Promise<DispatchRequest> => ({
  to: { kind: 'queue', queue: 'work' },
  intent: 'read',
  files: await attached(store, content),
  ...more,
});
const send = async (content: string, more?: Partial<DispatchRequest>) =>
  (await dispatchAll(world.broker, [await request(content, more)], withRedisOf(world.redis)))[0];

/** Returns what is left in the store after `ms`. */
async function leftAfter(ms: number): Promise<string[]> {
  await expirePayloadsSoon(world.keys, ms);
  await withRedis(world.redis, (redis) => sweepFiles(redis, store));
  return store.contents;
}

async function read(claims: readonly string[]): Promise<string[]> {
  const files = await withRedis(world.redis, (redis) => openFiles(redis, store, claims));
  return await Promise.all(
    files.map((file) => copyFile(file, async (content) => (await content.toArray()).join(''))),
  );
}
const filesOf = (item: DeliveryItem | undefined) =>
  read(liveToken(item as DeliveryItem).files ?? []);

const deadLetters = () => ({
  broker: world.broker,
  queue: 'work.dead',
  withRedis: withRedisOf(world.redis),
});
const replayAll = (options = {}) =>
  withPublisher(world.broker, (publisher) =>
    replay(deadLetters(), publisher, withRedisOf(world.redis), options),
  );

describe("a task's files", () => {
  test('wait with it in the queue, are kept while it runs and retries, and are deleted soon after it is done', async () => {
    await declareQueue(world, 'work');
    await send('pdf');
    expect(await leftAfter(80 * DAY_MS)).toEqual(['pdf']);
    const { host, settled } = await world.consume({ retry: { baseMs: 0 } }, endless());
    await host.started(1);
    host.runs[0]?.end({ kind: 'failed', error: { name: 'Error', message: 'no' } });
    await host.started(2);
    expect(await leftAfter(80 * DAY_MS)).toEqual(['pdf']);
    expect(await filesOf(host.runs[1]?.items[0])).toEqual(['pdf']);
    host.runs[1]?.end(SUCCEEDED);
    await settled(2);
    expect([await leftAfter(MINUTE_MS), await leftAfter(SOON)]).toEqual([['pdf'], []]);
    expect(await withRedis(world.redis, readFileTotals)).toEqual({
      payloads: 0,
      bytes: 0,
      unchecked: 0,
    });
  });

  test('are deleted soon after a task is completed at a Wait node', async () => {
    const { host, settled } = await world.consume({}, new TestHost(() => ({ kind: 'waiting' })));
    await send('pdf');
    await settled(1);
    expect(await leftAfter(DAY_MS)).toEqual(['pdf']);
    await report(world, host.runs[0]?.items[0] as DeliveryItem, { kind: 'complete' });
    await eventually(async () => expect(await leftAfter(SOON)).toEqual([]));
  });

  test('stay with its dead letter, through a replay with edited data, until it is discarded', async () => {
    const { host, settled } = await world.consume(NO_RETRY, new TestHost(() => FAILED));
    await send('pdf', { data: { page: 1 } });
    await settled(1);
    expect(await leftAfter(80 * DAY_MS)).toEqual(['pdf']);
    await replayAll({ edit: { data: { page: 2 } } });
    await settled(2);
    const item = host.runs[1]?.items[0];
    expect([item?.data, await filesOf(item)]).toEqual([{ page: 2 }, ['pdf']]);
    await discardMessages(deadLetters(), {}, () => undefined);
    expect(await leftAfter(SOON)).toEqual([]);
  });

  test('arrive together with data that is too large for the message', async () => {
    const { host } = await world.consume({ message: { maxBytes: 1024 } }, endless());
    const data = { text: 'x'.repeat(100_000) };
    await send('pdf', { data });
    await host.started(1);
    const item = host.runs[0]?.items[0];
    expect([item?.data, await filesOf(item)]).toEqual([data, ['pdf']]);
  });

  test('are kept like other payloads if an exchange may have given the task to several queues', async () => {
    const topology = (queue: string) => ({
      queue,
      exchange: { name: 'all', type: 'fanout' as const, bindings: [{ routingKey: '' }] },
    });
    const fast = await world.consume({ queue: 'fast', topology: topology('fast') });
    const slow = await world.consume({ queue: 'slow', topology: topology('slow') }, endless());
    await send('pdf', { to: { kind: 'exchange', exchange: 'all' } });
    await Promise.all([fast.settled(1), slow.host.started(1)]);
    expect([await leftAfter(DAY_MS), await leftAfter(30 * DAY_MS)]).toEqual([['pdf'], []]);
  });

  test('are not kept if no queue has taken the task', async () => {
    expect(await send('pdf')).toMatchObject({ ok: false, error: { code: 'unroutable' } });
    expect(await leftAfter(HOUR_MS)).toEqual([]);
  });

  test('are named in its message only by a claim, whatever their number', async () => {
    await declareQueue(world, 'work');
    const files = await attached(
      store,
      ...Array.from({ length: 1000 }, (_, at) => fileOf('x', { field: `f${at}` })),
    );
    await send('', { files });
    const [message] = await world.plain.take('work', 1);
    expect(JSON.stringify(message?.body).length).toBeLessThan(400);
    expect(JSON.stringify([message?.body, message?.headers])).not.toContain('secret-');
  });
});

describe('duplicates', () => {
  test('are found by the content, name, type and field of their files', async () => {
    await declareQueue(world, 'work');
    const variants = [{}, {}, { fileName: 'b.txt' }, { mimeType: 'text/csv' }, { field: 'other' }];
    const files = await Promise.all([
      ...variants.map((more) => attached(store, fileOf('a', more))),
      attached(store, 'b'),
    ]);
    const requests = await Promise.all(files.map((each) => request('', { files: each })));
    const results = await dispatchAll(world.broker, requests, withRedisOf(world.redis));
    const keys = results.map((result) => result.ok && result.key);
    // The second is numbered, because identical items of one call each run.
    expect(new Set(keys).size).toBe(6);
    expect(await send('a')).toMatchObject({ key: keys[0] });
    expect(await send('b')).toMatchObject({ key: keys[5] });
  });

  test.each([
    ['a repeated event loses its own copy', () => send('pdf')],
    ['a repeated message takes nothing from its task', undefined],
  ])('while their task is running, %s', async (_what, repeat) => {
    await declareQueue(world, 'work');
    await send('pdf');
    const [{ body, headers } = {} as never] = await world.plain.take('work', 1);
    const { host, settled } = await world.consume({}, endless());
    await world.publishSigned('work', body as object, headers);
    await host.started(1);
    await (repeat ? repeat() : world.publishSigned('work', body as object, headers));
    expect(await settled(1)).toMatchObject([{ result: { kind: 'dropped', state: 'running' } }]);
    expect(await leftAfter(SOON)).toEqual(['pdf']);
    expect(await filesOf(host.runs[0]?.items[0])).toEqual(['pdf']);
  });
});

describe('no task runs', () => {
  const reasons = async (count: number) =>
    (await world.plain.take('work.dead', count)).map(({ headers }) => [
      headers['x-swarm-reason'],
      (JSON.parse(headers['x-swarm-failure'] as string) as { message: string }).message,
    ]);

  test('whose files have expired', async () => {
    await declareQueue(world, 'work');
    await send('pdf');
    await leftAfter(100 * DAY_MS);
    const { host } = await world.consume({});
    expect(await reasons(1)).toEqual([
      ['payload_not_found', expect.stringContaining('cannot run without its files')],
    ]);
    expect(host.runs).toEqual([]);
  });

  test("that an AMQP sender has given another task's files, and those files stay", async () => {
    await declareQueue(world, 'work');
    await send('pdf');
    const [{ body, headers } = {} as never] = await world.plain.take('work', 1);
    const { host } = await world.consume({});
    const { data_claim: _marker, ...unmarked } = body as { data_claim: string };
    const named = { 'x-swarm-claims': headers['x-swarm-claims'] as string };
    await world.plain.publish('work', { ...(body as object), task_id: 'a' }, { headers: named });
    await world.plain.publish('work', { ...unmarked, task_id: 'b' }, { headers: named });
    expect((await reasons(2)).map(([reason]) => reason)).toEqual(
      Array(2).fill('payload_not_found'),
    );
    expect([host.runs, await leftAfter(DAY_MS)]).toEqual([[], ['pdf']]);
  });

  test.each([
    ['small', {}],
    ['large', { text: 'x'.repeat(100_000) }],
  ])(
    'on a trigger of release 1.3.0 with %s data, and its replay runs after the upgrade',
    async (_size, data) => {
      const { engine } = await loadRelease('1.3.0');
      const options = { message: { maxBytes: 1024 } };
      const old = await world.consume(options, undefined, { engine });
      await send('pdf', { data });
      expect(await old.settled(1)).toMatchObject([{ result: { reason: 'payload_not_found' } }]);
      expect(old.host.runs).toEqual([]);
      await old.close();
      const { host } = await world.consume(options, endless());
      await replayAll();
      await host.started(1);
      const item = host.runs[0]?.items[0];
      expect([item?.data, await filesOf(item)]).toEqual([data, ['pdf']]);
    },
  );
});

describe('in a group', () => {
  const fanOut = (files: DispatchRequest['files'][], groupId = 'g') =>
    fanOutFrom(world, undefined, {
      count: files.length,
      request: (index) => ({ ...childIn(CHILDREN, index), files: files[index] }),
      more: { queueId: 'any', groupId, origin: 'event' },
    });

  test('tasks with the same files share a copy until the last has ended, and a repeated fan-out stores nothing', async () => {
    const { host, settled } = await world.consume({ queue: CHILDREN }, endless());
    const shared = await attached(store, 'pdf');
    await fanOut([shared, shared, undefined]);
    await fanOut([shared, shared, undefined]);
    await host.started(3);
    const [first, second] = host.runs.filter(({ items }) => items[0]?.agent_swarm_files);
    first?.end(SUCCEEDED);
    await settled(1);
    expect(await leftAfter(DAY_MS)).toEqual(['pdf']);
    second?.end(SUCCEEDED);
    await settled(2);
    expect(await leftAfter(SOON)).toEqual([]);
  });

  test('no task is sent if a file cannot be stored, and no copy is left', async () => {
    await declareQueue(world, CHILDREN);
    let puts = 0;
    store.beforePut = () => {
      if ((puts += 1) === 7) throw new UnavailableError('disconnected', 'The disk is full.', '');
    };
    const files = await Promise.all(
      Array.from('abcdefghi').map((content) => attached(store, content)),
    );
    await expect(fanOut(files)).rejects.toThrow('The disk is full');
    await world.plain.waitForDepth(CHILDREN, 0);
    expect(await leftAfter(HOUR_MS)).toEqual([]);
    await fanOut(files);
    await world.plain.waitForDepth(CHILDREN, 9);
  });

  test('the files of a task that no queue has taken are deleted soon', async () => {
    expect(await fanOut([await attached(store, 'pdf')])).toMatchObject({ failed: 1 });
    expect(await leftAfter(SOON)).toEqual([]);
  });
});

describe("a result's files", () => {
  const returning = (json = '{}', file = fileOf('made')) =>
    consumeWith(world, CHILDREN, async (item) => {
      const token = liveToken(item);
      const output = outputOf(json, { hasFiles: true, files: { store, files: [file] } });
      const end = { kind: 'succeeded', outputs: new Map([[token.key, output]]) } as const;
      await withRedis(world.redis, (redis) => reportExecutionEnd(redis, token, end));
      return SUCCEEDED;
    });
  async function runGroup() {
    const parents = await startParents(world, { count: 1 });
    await untilJoinEnded(world, parents);
    return async () => (await childrenOf(world, await parents.group))[0];
  }

  test.each([
    ['small', {}],
    ['large', { text: 'x'.repeat(20_000) }],
  ])(
    'are kept for as long as a %s result, and are then reported as missing',
    async (_size, result) => {
      await returning(JSON.stringify(result));
      const child = await runGroup();
      expect(await leftAfter(DAY_MS)).toEqual(['made']);
      const { files_claim: claim = '', ...report } = (await child()) ?? {};
      expect(report).toMatchObject({ result, result_omitted: { reason: 'binary_data' } });
      expect(await read([claim])).toEqual(['made']);
      await eventually(async () => {
        const key = `${world.keys.prefix}:1:{${claim.slice('claim:'.length)}}:claim`;
        expect(await world.keys.client.pttl(key)).toBeLessThan(3 * DAY_MS);
      });
      await leftAfter(3 * DAY_MS);
      expect(await child()).toMatchObject({ result, result_omitted: { reason: 'files_missing' } });
    },
  );

  test('are kept for an open group beyond the lifetime of their task', async () => {
    const { settled } = await returning();
    await declareQueue(world, 'later');
    await fanOutFrom(world, undefined, {
      count: 2,
      request: (index) => childIn(index === 0 ? CHILDREN : 'later', index),
      more: { queueId: 'any' },
    });
    await settled(1);
    expect(await leftAfter(10 * DAY_MS)).toEqual(['made']);
  });

  test('that exceed the limit leave the task done, with the reason', async () => {
    await returning('{"n":1}', fileOf('', { size: async () => MAX_FILE_BYTES + 1 }));
    const message = expect.stringContaining('its files could not be stored. Files are too large');
    expect(await (await runGroup())()).toMatchObject({
      state: 'done',
      result: { n: 1 },
      result_omitted: { reason: 'files_missing', message },
    });
  });

  test('are stored once the file store is back', async () => {
    let puts = 0;
    store.beforePut = () => {
      if ((puts += 1) < 3)
        throw new UnavailableError('disconnected', 'The database has restarted.', '');
    };
    await returning();
    expect(await read([(await (await runGroup())())?.files_claim ?? ''])).toEqual(['made']);
  });
});

describe('the file store', () => {
  const storeTwo = (more = {}) =>
    withRedis(world.redis, (redis) =>
      storeFiles(redis, store, [fileOf('a'), fileOf('b')], { ttlMs: DAY_MS, ...more }),
    );

  test('is cleaned up after a process has died while writing', async () => {
    let puts = 0;
    store.beforePut = () => ((puts += 1) === 2 ? died : undefined);
    let end!: (error: Error) => void;
    const died = new Promise((_resolve, reject) => (end = reject));
    const storing = storeTwo().catch(() => undefined);
    await eventually(async () => expect(puts).toBe(2));
    await withRedis(world.redis, (redis) => sweepFiles(redis, store));
    expect([store.contents, await leftAfter(HOUR_MS)]).toEqual([['a'], []]);
    end(new Error('The test is over'));
    await storing;
  });

  test("is swept by a trigger, which leaves another installation's files alone", async () => {
    await storeTwo();
    const own = new MemoryFileStore('own');
    await withRedis(world.redis, (redis) =>
      storeFiles(redis, own, [fileOf('c')], { ttlMs: DAY_MS }),
    );
    await expirePayloadsSoon(world.keys, DAY_MS);
    const host = Object.assign(endless(), { fileStore: own, resume: async () => undefined });
    await world.consume({}, host, { instance: 'own' });
    await eventually(async () =>
      expect(await withRedis(world.redis, readFileTotals)).toEqual({
        payloads: 1,
        bytes: 2,
        unchecked: 1,
      }),
    );
    expect([own.contents, store.contents]).toEqual([[], ['a', 'b']]);
  });

  test('keeps files for the holder of the lease, although a second delivery was dropped just before', async () => {
    const claims = [await storeTwo({ users: 1 })];
    await withRedis(world.redis, async (redis) => {
      await releaseFiles(redis, claims, 'task', { unlessTaken: true });
      await takeFiles(redis, claims, 'task', true);
      await releaseFiles(redis, claims, 'task', { unlessTaken: true });
    });
    expect(await leftAfter(DAY_MS)).toEqual(['a', 'b']);
    await withRedis(world.redis, (redis) => releaseFiles(redis, claims, 'task'));
    expect(await leftAfter(SOON)).toEqual([]);
  });

  test('keeps the files of a journal for as long as that exists', async () => {
    const follows = `${world.keys.prefix}:journal`;
    await world.keys.client.set(follows, 1);
    await storeTwo({ follows });
    expect(await leftAfter(HOUR_MS)).toEqual(['a', 'b']);
    await world.keys.client.del(follows);
    expect(await leftAfter(HOUR_MS)).toEqual([]);
  });

  test.each([
    ['has lost', (id: string) => store.files.delete(id), "is not in this process's file store"],
    ['has changed', (id: string) => store.files.set(id, Buffer.from('x')), 'has changed'],
  ])('that %s a file is reported by the name of the file', async (_what, damage, message) => {
    const claim = await storeTwo();
    for (const id of [...store.files.keys()]) damage(id);
    await expect(read([claim])).rejects.toThrow(`The file "a.txt" ${message}`);
  });
});

test("a payload that a task's data only mentions is kept for its dead letter too", async () => {
  const { settled } = await world.consume(NO_RETRY, new TestHost(() => FAILED));
  const { claim } = await withRedis(world.redis, (redis) =>
    storePayload(redis, { kind: 'json', value: 1 }, { ttlMs: HOUR_MS }),
  );
  await send('', { files: undefined, data: { claim } });
  await settled(1);
  const key = `${world.keys.prefix}:1:{${claim.slice('claim:'.length)}}:claim`;
  expect(await world.keys.client.pttl(key)).toBeGreaterThan(29 * DAY_MS);
});

test('without a file store, Redis holds up to 1 MiB of files, and more fails with the remedy', async () => {
  const put = (_folder: string, content: Readable) => content.toArray().then(() => undefined);
  const keep = (...contents: string[]) =>
    withRedis(world.redis, (redis) =>
      storeFiles(
        redis,
        Object.assign(store, { put }),
        contents.map((content) => fileOf(content)),
        { ttlMs: HOUR_MS },
      ),
    );
  expect(await read([await keep('a', '')])).toEqual(['a', '']);
  await expect(keep('x'.repeat(2 ** 20 + 1))).rejects.toMatchObject({
    message: expect.stringContaining("without n8n's file store the limit is 1 MiB"),
    hint: expect.stringContaining('N8N_DEFAULT_BINARY_DATA_MODE'),
  });
});

import type { IDataObject } from 'n8n-workflow';

import type { ConsumerOptions } from '../../../src/base/domain/settings';
import type { Step, Task } from '../../support/nodes/nodeRunner';
import { useNodeRunner } from '../../support/nodes/useNodeRunner';
import { TestHost } from '../../support/engine/world';
import { NEWEST_VERSION } from '../../support/nodes/nodeVersions';

const { world, n8n } = useNodeRunner();

const op = (name: string, parameters: IDataObject = {}): IDataObject => {
  const [operation, resource = 'task'] = name.split('.').reverse();
  return { resource, operation, ...parameters };
};
const [GET, CANCEL] = [op('get'), op('cancel')];
const dispatch = (queue: string, more?: IDataObject) => op('dispatch', { queue, ...more });
const TWO = [{ page: 1 }, { page: 2 }];

const run = (steps: Step[], jsons: readonly object[] = [{ page: 1 }], more: Partial<Task> = {}) =>
  n8n.run({
    before: steps.slice(0, -1),
    parameters: steps.at(-1) as IDataObject,
    items: jsons.map((json) => ({ json: json as IDataObject })),
    startedBy: 'test.webhook',
    ...more,
  });

async function output(...args: Parameters<typeof run>): Promise<IDataObject[]> {
  const { items, error } = await run(...args);
  expect(error).toBeUndefined();
  return items.map(({ json }) => json);
}

const errorOf = async (...args: Parameters<typeof run>) => (await run(...args)).error?.message;

/** Declares a queue by starting and stopping a trigger, so that tasks sent to it stay in RabbitMQ. */
async function idle(
  queue: string,
  exchange?: NonNullable<ConsumerOptions['topology']>['exchange'],
) {
  await (await world.consume({ topology: { queue, exchange } })).close();
}

/** Starts a task that keeps running, and returns the trigger's output items. */
async function working(queue: string) {
  const host = new TestHost(() => undefined);
  await world.consume({ queue }, host);
  await world.plain.publish(queue, { task_id: 'own', intent: 'plan' });
  await host.started(1);
  return host.runs[0]?.items ?? [];
}
const IN_WORKER = { startedBy: 'test.agentSwarmTrigger' } as const;

describe('selecting a task with From Previous Node', () => {
  it('reports undelivered tasks as queued, and can cancel them before they run', async () => {
    await idle('plain');
    const delayed = dispatch('plain', { options: { delaySeconds: 600 } });
    expect(await output([delayed, GET, GET], [{ page: 0 }])).toMatchObject([
      { state: 'queued', queue: 'plain', due_at: expect.any(String) },
    ]);
    expect(await output([delayed, op('retryNow')], [{ page: 0 }])).toMatchObject([
      { verdict: 'not_retrying' },
    ]);
    expect(await output([dispatch('plain'), GET, 'test.replace', CANCEL, GET], TWO)).toMatchObject([
      { state: 'canceled' },
      { state: 'canceled' },
    ]);
    const running = await world.consume({ queue: 'plain' });
    await running.settled(2);
    expect(running.host.runs).toEqual([]);
  });

  it("never selects the execution's own task, or an arbitrary item that has key and queue fields", async () => {
    const items = await working('worker');
    await idle('sub');
    const own = op('get', { task: 'delivery' });
    expect(
      await output([dispatch('sub'), 'test.replace', CANCEL, GET], items, IN_WORKER),
    ).toMatchObject([{ queue: 'sub', state: 'canceled' }]);
    expect(await errorOf([CANCEL], items, IN_WORKER)).toContain('no previous node');
    expect(await errorOf([dispatch('sub'), own, CANCEL], items, IN_WORKER)).toContain(
      'uses the current task',
    );
    expect(await errorOf([CANCEL], [{ key: 'own', queue: 'worker' }])).toContain(
      'no previous node',
    );
    expect(await errorOf([dispatch('sub'), 'test.lookup', CANCEL], items, IN_WORKER)).toContain(
      'several tasks',
    );
    expect(await output([own], items, IN_WORKER)).toMatchObject([{ key: 'own', state: 'running' }]);
    expect(await output([GET], items, { ...IN_WORKER, typeVersion: 2.1 })).toMatchObject([
      { key: 'own' },
    ]);
  });

  it('uses the task of the closest preceding Dispatch node, and rejects an item merged from several tasks', async () => {
    await Promise.all([idle('first'), idle('second')]);
    expect(
      await output([dispatch('first'), dispatch('second'), 'test.split', 'test.aggregate', GET]),
    ).toMatchObject([{ queue: 'second' }]);
    expect(await errorOf([dispatch('first'), 'test.aggregate', CANCEL], TWO)).toContain(
      'several tasks',
    );
  });

  it('does not fall back to the input item of a failed Dispatch', async () => {
    const [item] = await output([dispatch('missing'), CANCEL], [{ key: 'own', queue: 'worker' }], {
      onError: 'continueRegularOutput',
    });
    expect(item?.error).toMatchObject({ message: expect.stringContaining('returned no task') });
  });

  it("finds the task's queue through the exchange's bindings, or fails and lists the queues if several match", async () => {
    await idle('orders', { name: 'events', bindings: [{ routingKey: 'order.*' }] });
    await idle('refunds', { name: 'events', bindings: [{ routingKey: '#.refund' }] });
    const send = (intent: string) =>
      op('dispatch', { destination: 'exchange', exchange: 'events', intent });
    expect(await output([send('order.new'), GET])).toMatchObject([
      { queue: 'orders', state: 'queued' },
    ]);
    expect(await output([send('refund'), CANCEL, GET])).toMatchObject([
      { queue: 'refunds', state: 'canceled' },
    ]);
    expect(await errorOf([send('order.refund'), CANCEL])).toContain('"orders", "refunds"');
  });

  it('does not mistake an earlier task with the same key for the dispatched one', async () => {
    const running = await world.consume({ queue: 'reused' });
    const send = dispatch('reused', { deduplicateBy: 'custom', customKey: 'customer-7' });
    await output([send]);
    await running.settled(1);
    await running.close();
    expect(await output([send, GET])).toMatchObject([{ state: 'done' }]);
    expect(await output([send, GET], [{ page: 2 }])).toMatchObject([{ state: 'queued' }]);
    await output([send], [{ page: 3 }]);
    await output([send, CANCEL], [{ page: 2 }]);
    const again = await world.consume({ queue: 'reused', prefetch: 1 });
    await again.settled(4);
    expect(again.host.runs).toMatchObject([{ items: [{ data: { page: 3 } }] }]);
  });

  it('does not mistake a later task with the same key for the dead-lettered task', async () => {
    const queue = 'superseded';
    const host = new TestHost(() => undefined);
    const running = await world.consume({ queue, retry: { attempts: 1 } }, host);
    const send = dispatch(queue, { deduplicateBy: 'custom', customKey: 'customer-7' });
    await output([send]);
    await host.started(1);
    host.runs[0]?.end({ kind: 'failed', error: { name: 'Error', message: 'Broken' } });
    await running.settled(1);
    await output([send], [{ page: 2 }]);
    await host.started(2);
    const many = op('deadLetter.getMany', { queue });
    expect(await errorOf([many, CANCEL])).toContain('belongs to a later task');
    expect(await output([many, GET])).toMatchObject([{ state: 'unknown' }]);
  });

  it('lets Retry Now start a postponed task that Task: Get looked up by key', async () => {
    const host = new TestHost(() => undefined);
    const running = await world.consume({ queue: 'later' }, host);
    const [sent] = await output([dispatch('later')]);
    await host.started(1);
    await output(
      [op('retryLater', { options: { delayMinutes: 30 } })],
      host.runs[0]?.items,
      IN_WORKER,
    );
    host.runs[0]?.end({ kind: 'succeeded' });
    await running.settled(1);
    const find = op('get', { task: 'key', queue: 'later', key: sent?.task_id });
    expect(await output([find, op('retryNow')])).toMatchObject([
      { key: sent?.key, released: true },
    ]);
    await host.started(2);
  });
});

describe('chaining operations with default parameters', () => {
  it('the output of Dead Letter: Get Many works with Task: Get and with Dead Letter: Get, Replay and Discard', async () => {
    const queue = 'failing';
    const error = { name: 'Error', message: 'Not found', httpStatus: 404 };
    const running = await world.consume(
      { queue, retry: { attempts: 1 } },
      new TestHost(() => ({ kind: 'failed', error })),
    );
    await output([dispatch(queue)], TWO);
    await running.settled(2);
    await running.close();
    const many = op('deadLetter.getMany', { queue, limit: 1 });
    const then = (name: string) => [many, op(`deadLetter.${name}`, { queue })];
    expect(await output([many, GET])).toMatchObject([{ state: 'dead_lettered' }]);
    expect(await output([...then('getDeadLetter'), GET])).toMatchObject([
      { state: 'dead_lettered' },
    ]);
    expect(await output(then('replay'))).toMatchObject([{ replayed: 1 }]);
    expect(await output(then('discard'))).toMatchObject([{ discarded: 1 }]);
  });

  it('the output of Fan Out works with Group: Get and Group: Cancel', async () => {
    await idle('parts');
    const fanOut = op('fanOut', { queue: 'parts', joinQueue: 'parts' });
    const get = op('group.get');
    expect(await output([fanOut, get, get, GET], TWO)).toMatchObject([
      { state: 'queued' },
      { state: 'queued' },
    ]);
    expect(await output([fanOut, op('group.cancel'), get])).toMatchObject([{ state: 'canceled' }]);
    expect(await errorOf([fanOut, CANCEL])).toContain('returned a group');
  });

  it('Fan Out to a missing queue warns that the queue does not exist', async () => {
    await idle('joins');
    const { hints } = await run([op('fanOut', { queue: 'absent', joinQueue: 'joins' })], TWO);
    expect(JSON.stringify(hints)).toMatch(
      /2 of 2 tasks could not be sent.*absent.* does not exist/,
    );
  });

  it('the output of Payload: Store works with Payload: Load and Payload: Delete', async () => {
    const steps = ['store', 'load', 'delete'].map((name) => op(`payload.${name}`));
    expect(await output(steps)).toMatchObject([{ deleted: true }]);
  });

  it('Report Usage settles the reservation of Wait for Capacity even if a node in between replaced the item', async () => {
    const rateLimit = 'model';
    const [state] = await output([
      op('rateLimit.createOrUpdate', {
        rateLimit,
        limits: { tokensPerMinute: 9000 },
        options: { skipWarmUp: true },
      }),
      op('rateLimit.waitForCapacity', { rateLimit, inputTokens: 500 }),
      'test.split',
      op('rateLimit.reportUsage', { inputTokens: 600 }),
      op('rateLimit.get', { rateLimit }),
    ]);
    expect(state).toMatchObject({
      calls_under_way: 0,
      used: { minute: { requests: 2, input_tokens: 1200 } },
    });
  });
});

describe('deduplication of identical items, as described in the node notices', () => {
  const SAME = [{ page: 1 }, { page: 1 }];
  const byKey = { deduplicateBy: 'custom', customKey: 'k' };
  const manual = { startedBy: 'test.manualTrigger' } as const;

  it.each<[string, number, IDataObject, Partial<Task>]>([
    ['a webhook', 2, {}, {}],
    ['a webhook without Run Identical Items', 1, { runEqualItems: false }, {}],
    ['a manual trigger', 4, {}, manual],
    ['a schedule', 4, {}, { startedBy: 'test.scheduleTrigger' }],
    ['a form', 4, {}, { startedBy: 'test.formTrigger' }],
    ['a chat', 4, {}, { startedBy: 'test.chatTrigger' }],
    ['a custom key', 1, byKey, manual],
    ['a task ID', 1, { deduplicateBy: 'task_id', taskId: 'k' }, manual],
    [
      'a key with changing content',
      4,
      { ...byKey, ref: '={{ $execution.id }}.{{ $itemIndex }}' },
      manual,
    ],
  ])(
    'when two executions each dispatch two identical items using %s, the number of tasks that run is %d',
    async (queue, count, parameters, more) => {
      const running = await world.consume({ queue });
      for (const _execution of [1, 2]) await output([dispatch(queue, parameters)], SAME, more);
      await running.settled(4);
      expect(running.host.runs).toHaveLength(count);
    },
  );

  it('a repeated Dispatch tool call gets the same key within one task, but a new key in an unrelated execution', async () => {
    await idle('tool');
    const keyOf = async (items: readonly object[], more = {}) =>
      (
        await output([dispatch('tool', { data: '{"page": 1}' })], items, { asTool: true, ...more })
      )[0]?.key;
    const items = await working('agent');
    expect(await keyOf(items, IN_WORKER)).toBe(await keyOf(items, IN_WORKER));
    expect(await keyOf([{}])).not.toBe(await keyOf([{}]));
  });

  it.each<[string, IDataObject, Partial<Task>]>([
    ['Fan Out', op('fanOut', { joinQueue: 'Fan Out' }), {}],
    ['Run in Parallel', {}, { node: 'runInParallel' }],
  ])(
    '%s deduplicates items when the same parent task runs twice, but not across separate webhook events',
    async (queue, parameters, more) => {
      await idle(queue);
      const step = { ...parameters, queue };
      const items = await working(`${queue} parent`);
      for (const _execution of [1, 2]) {
        await output([step], SAME, more);
        await output([step], items, { ...more, ...IN_WORKER });
      }
      expect(await world.plain.depth(queue)).toMatchObject({ ready: 5 });
      const messages = await world.plain.take(queue, 5);
      expect(new Set(messages.map(({ headers }) => headers['x-idempotency-key'])).size).toBe(5);
    },
  );

  it('Fan Out with a fixed Group ID publishes nothing on a repeated execution', async () => {
    await idle('named');
    const step = op('fanOut', { queue: 'named', joinQueue: 'named', options: { groupId: 'g' } });
    expect(await output([step], SAME)).toMatchObject([{ published: 2 }]);
    expect(await output([step], SAME)).toMatchObject([{ published: 0 }]);
  });

  it('Hand Off sends one new task per incoming task, even if their content is identical', async () => {
    await idle('next');
    const items = [...(await working('one')), ...(await working('other'))];
    await output(
      ['test.split', op('handOff', { queue: 'next', data: '={{ $json }}' })],
      items,
      IN_WORKER,
    );
    expect(await world.plain.depth('next')).toMatchObject({ ready: 2 });
    const { host } = await world.consume({ queue: 'next' });
    await host.started(2);
    expect(host.runs.map(({ items }) => items[0]?.data)).toEqual([{ part: 1 }, { part: 1 }]);
  });
});

describe('fields that changed in node version 3', () => {
  const SINCE = [3, NEWEST_VERSION];
  const queue = 'moved';
  beforeAll(() => idle(queue));
  const named = { intent: 'read', ref: 'row:1' };
  const byId = { deduplicateBy: 'task_id' };

  it.each<[IDataObject, Partial<Task>, object]>([
    [{ queue, ...named }, { node: 'runInParallel', typeVersion: 2.1 }, named],
    [{ queue, options: named }, { node: 'runInParallel' }, named],
    [
      dispatch(queue, { ...byId, options: { taskId: 'a' } }),
      { typeVersion: 2.1 },
      { task_id: 'a' },
    ],
    [dispatch(queue, { ...byId, taskId: 'a' }), {}, { task_id: 'a' }],
    [
      op('fanOut', { queue, options: { joinQueue: queue } }),
      { typeVersion: 2 },
      { data: { page: 1 } },
    ],
    // This deadline is half an hour before daylight saving time starts in Berlin.
    [
      dispatch(queue, { options: { deadline: '2090-03-26T01:30:00' } }),
      { timezone: 'Europe/Berlin' },
      { deadline: '2090-03-26T01:30:00+01:00' },
    ],
    [
      dispatch(queue, { options: { deadline: '2090-07-01 09:00:00' } }),
      { timezone: 'America/New_York' },
      { deadline: '2090-07-01T09:00:00-04:00' },
    ],
  ])(
    'a node with the parameters %j and the settings %j publishes a message with the expected field values',
    async (parameters, more, body) => {
      for (const typeVersion of more.typeVersion ? [more.typeVersion] : SINCE) {
        await output([parameters], undefined, { ...more, typeVersion });
        expect(await world.plain.take(queue, 1)).toMatchObject([{ body }]);
      }
    },
  );

  it('version 2.1 honours its payload offload option, and rejects a deadline without a UTC offset', async () => {
    const old = { typeVersion: 2.1 };
    expect(
      await output(
        [dispatch(queue, { options: { offloadAboveKib: 1 } })],
        [{ text: 'x'.repeat(2000) }],
        old,
      ),
    ).toMatchObject([{ claim: expect.any(String) }]);
    expect(
      await errorOf(
        [dispatch(queue, { options: { deadline: '2090-07-01T09:00:00' } })],
        undefined,
        old,
      ),
    ).toContain('time zone');
  });

  it.each([
    { delaySeconds: 60 },
    { notBefore: '={{ $now.plus(1, "hour") }}' },
    { maxQueueLength: 5 },
  ])('Dispatch to an exchange rejects the option %j instead of ignoring it', async (options) => {
    const send = op('dispatch', { destination: 'exchange', exchange: 'amq.topic', options });
    for (const typeVersion of SINCE) {
      expect(await errorOf([send], undefined, { typeVersion })).toMatch(
        /^(Delay|Max Queue Length) .*exchange/,
      );
    }
  });

  it('deduplication by an empty Task ID is rejected', async () => {
    const send = dispatch(queue, { ...byId, taskId: '={{ null }}' });
    for (const typeVersion of SINCE) {
      expect(await errorOf([send], undefined, { typeVersion })).toBe('Task ID is empty');
    }
  });
});

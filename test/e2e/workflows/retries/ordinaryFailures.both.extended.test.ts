import { mailAndStore, post } from '../../../support/workflows/retrySteps';
import { ai, core } from '../../../support/workflows/shapes/flow';
import { editAndPublish } from '../../../support/workflows/shapes/publishedShape';
import { call, chatModel, prompt } from '../../../support/workflows/shapes/steps';
import { appendAll, ON_REQUEST, rows, set, stepServices } from './stepServices';

/* Ordinary workflows that repeated a write, or skipped their work, when a retry restored n8n's saved execution. */

const { world, node, worker, service, withCredential, mailer, replay, runAcross } = stepServices();

const onlyNew = (value: string) =>
  core('Only New', 'removeDuplicates', 2, {
    operation: 'removeItemsSeenInPreviousExecutions',
    dedupeValue: value,
    options: {},
  });

describe.each([4, 5])('with the defaults of version %d', (version) => {
  const publish: typeof worker = (queue, build, options) =>
    worker(`${queue}-${version}`, build, { ...options, version });
  const run = async (...given: Parameters<typeof worker>) => await (await publish(...given)).run();

  test.concurrent(
    'a retry does not lose its item to Remove Duplicates, but another task does',
    async () => {
      let responses = 0;
      const flow = await publish('news', (made) => {
        made.append(onlyNew('={{ $json.data.text }}'));
        const root = made.append(
          ai('Chain', 'chainLlm', 1.7, { ...prompt(made), hasOutputParser: true, batching: {} }),
        );
        chatModel(made, root, {
          vendor: 'completions',
          answer: () => ((responses += 1) === 1 ? 'Sure!' : '{"output":{"title":"Bees"}}'),
        });
        made.attach(
          ai('Parser', 'outputParserStructured', 1.3, { jsonSchemaExample: '{"title":"x"}' }),
          root,
          'ai_outputParser',
        );
        made.append(post(made, 'Post'));
      });
      expect(await flow.run()).toMatchObject({
        state: 'done',
        failed_attempts: 1,
        effects: { Post: 1 },
      });
      expect(await flow.run('b')).toMatchObject({ state: 'done', effects: { Post: 1 } });
    },
  );

  test.concurrent(
    'a replay from the start gets the items that Remove Duplicates had let through',
    async () => {
      const flow = await publish('feed', (made) =>
        appendAll(
          made,
          ...rows('x', 'y', 'z'),
          onlyNew("={{ $json.row === 'y' ? 'x' : $json.row }}"),
          {
            ...post(made, 'Post', [403], '={{ $input.all().map(({ json }) => json.row) }}'),
            executeOnce: false,
          },
        ),
      );
      await flow.run();
      await replay(`feed-${version}`, '--start-over');
      expect(await flow.ended()).toMatchObject({ state: 'done', effects: { Post: 6 } });
    },
  );

  test.concurrent(
    'five Telegram messages arrive once each if the server accepts three in a burst',
    async () => {
      let [delivered, burst] = ['', 0];
      const telegram = await service((_path, _count, body) => {
        if ((burst += 1) <= 3)
          return [
            200,
            {
              ok: true,
              result: {
                message_id: (delivered += (JSON.parse(body) as { text: string }).text).length,
              },
            },
          ];
        burst = 0;
        return [
          429,
          { ok: false, error_code: 429, description: 'Too Many Requests: retry after 1' },
        ];
      });
      const message = core('Send', 'telegram', 1.2, {
        chatId: '1',
        text: '={{ $json.row }}',
        additionalFields: { appendAttribution: false },
      });
      const send = await withCredential(message, 'telegramApi', {
        accessToken: 'test',
        baseUrl: telegram.url,
      });
      const task = await run('digest', (made) =>
        appendAll(made, ...rows('A', 'B', 'C', 'D', 'E'), send),
      );
      expect([task.state, delivered]).toEqual(['done', 'ABCDE']);
      expect(task.result).toMatchObject(
        [1, 2, 3, 4, 5].map((id) => ({ result: { message_id: id } })),
      );
    },
  );

  test.concurrent(
    'an order that was created behind a 504 is found, and the task says what it went past',
    async () => {
      const shop = await service((path, count) =>
        path === 'orders' ? [count === 1 ? 504 : 200] : [200, { orders: shop.counts.orders ?? 0 }],
      );
      const task = await run('orders', (made) =>
        appendAll(
          made,
          shop.ask('Find', 'GET', 'find'),
          node.when('Missing?', '={{ $json.orders }}', 0),
          shop.ask('Create', 'POST', 'orders'),
        ),
      );
      expect(shop.counts).toEqual({ find: 2, orders: 1 });
      expect(task).toMatchObject({
        state: 'done',
        failed_steps: [{ kind: 'bypassed', node: 'Create', http_status: 504 }],
      });
    },
  );

  test.concurrent(
    'a total that another task has changed is read again before it is written',
    async () => {
      let total = 0;
      const store = await service((path, count) => {
        if (path === 'total') return [200, { total }];
        if (path === 'set-10' && count === 1) return ((total = 30), [429]);
        return ((total = Number(path.slice(4))), [200]);
      });
      await run('total', (made) =>
        appendAll(
          made,
          store.ask('Get', 'GET', 'total'),
          set('Add', '{ sum: $json.total + 10 }'),
          store.ask('Put', 'PUT', 'set-{{ $json.sum }}'),
        ),
      );
      expect(total).toBe(40);
    },
  );

  test.concurrent.each([
    ['directly before it', 403, false],
    ['before a mail', 404, true],
  ])(
    'a link that has expired during the backoff is fetched again, %s',
    async (_where, status, hasMail) => {
      const files = await service((path, count) => [
        path !== 'file-1' ? 200 : count === 1 ? 503 : status,
      ]);
      const task = await run(`link-${status}`, (made) =>
        appendAll(
          made,
          files.ask('Sign', 'GET', 'sign'),
          set('Link', '{ to: $json.count }'),
          ...(hasMail ? [post(made, 'Mail')] : []),
          files.ask('Download', 'GET', "file-{{ $('Link').item.json.to }}"),
        ),
      );
      expect(task).toMatchObject({ state: 'done', effects: hasMail ? { Mail: 1 } : {} });
      expect(files.counts).toEqual({ sign: 2, 'file-1': 2, 'file-2': 1 });
    },
  );

  test.concurrent(
    'a read that finds another record than the one that was mailed is not used',
    async () => {
      const tickets = await service((path, count) =>
        path === 'next'
          ? [200, { id: count }]
          : [path !== 'ticket-1' ? 200 : count === 1 ? 503 : 404],
      );
      const task = await run('ticket', (made) =>
        appendAll(
          made,
          tickets.ask('Next', 'GET', 'next'),
          post(made, 'Mail'),
          tickets.ask('Close', 'PUT', "ticket-{{ $('Next').item.json.id }}"),
        ),
      );
      expect(task).toMatchObject({ state: 'dead_lettered', effects: { Mail: 1 } });
      expect(task.message).toContain(
        'The steps up to "Mail" did not run again. If their output is the cause, replay the task from the start.',
      );
      expect(tickets.counts).toEqual({ next: 2, 'ticket-1': 3 });
    },
  );

  test.concurrent.each([
    ['Note', { content: 'The store is down today' }],
    ['Trigger', { prefetch: 2 }],
    ['Store', { jsonBody: '["repaired"]' }],
  ])('publishing a change to "%s" does not send the mail again', async (name, parameters) => {
    const queue = `edit-${name}`;
    const flow = await publish(
      queue,
      (made) => [
        mailAndStore(503)(made),
        made.place(core('Note', 'stickyNote', 1, { content: 'To do' })),
      ],
      { trigger: ON_REQUEST },
    );
    const task = await runAcross(flow, `${queue}-${version}`, () =>
      editAndPublish(world, flow.id, name, parameters),
    );
    expect(task).toMatchObject({
      state: 'done',
      starts: ['Store'],
      effects: { Mail: 1, Store: 2 },
    });
  });

  test.concurrent(
    'a mail in a sub-workflow is sent once when the store after it fails twice',
    async () => {
      const task = await run('wrapped', (made) => call(made, mailAndStore(503, 503)));
      expect(task).toMatchObject({ state: 'done', effects: { Mail: 1, Store: 3 } });
    },
  );

  test.concurrent('of the calls for each item, only the failed one runs again', async () => {
    const flow = await publish('each', async (made) => {
      const id = await made.subWorkflow((inner) =>
        appendAll(
          inner,
          post(inner, 'Mail', [], '={{ [$json.row] }}'),
          post(inner, 'Store', [200, 503]),
        ),
      );
      const each = node.call(id);
      appendAll(
        made,
        ...rows('a', 'b', 'c'),
        { ...each, parameters: { ...each.parameters, mode: 'each' } },
        set('Row', "{ row: $('Split').item.json.row, count: $json.count }"),
      );
    });
    expect((await flow.run()).result).toEqual([
      { row: 'a', count: 1 },
      { row: 'b', count: 3 },
      { row: 'c', count: 4 },
    ]);
    expect(flow.bodies('Mail')).toEqual(['["a"]', '["b"]', '["c"]']);
  });

  test.concurrent('SMTP 421 repeats neither the invoice nor the mails that went out', async () => {
    const { send, subjects } = await mailer((nth) => nth === 3, '={{ $json.row }}{{ $itemIndex }}');
    const task = await run('billing', (made) =>
      appendAll(made, post(made, 'Invoice'), ...rows('a', 'b', 'c'), send),
    );
    expect([task.state, task.effects, subjects]).toEqual([
      'done',
      { Invoice: 1 },
      ['a0', 'b1', 'c2'],
    ]);
  });

  test.concurrent.each(['before', 'after'])(
    'a fallback that Set chooses %s a write applies',
    async (where) => {
      const providers = await service((path) => [path === 'main' ? 503 : 200]);
      const task = await run(`fallback-${where}`, (made) => {
        const parts = [
          set('Pick', "{ to: $('Trigger').item.json.swarm.attempt > 1 ? 'backup' : 'main' }"),
          post(made, 'Log'),
        ];
        appendAll(
          made,
          ...(where === 'before' ? parts : parts.toReversed()),
          providers.ask('Use', 'POST', "{{ $('Pick').item.json.to }}"),
        );
      });
      expect([task.state, task.effects, providers.counts]).toEqual([
        'done',
        { Log: 1 },
        { main: 1, backup: 1 },
      ]);
    },
  );

  test.concurrent(
    'a replay that is told to continue repeats no write, also in its later attempts',
    async () => {
      const flow = await publish('continued', mailAndStore(400, 409));
      await flow.run();
      await replay(`continued-${version}`, '--continue');
      expect(await flow.ended()).toMatchObject({ state: 'done', effects: { Mail: 1, Store: 3 } });
    },
  );
});

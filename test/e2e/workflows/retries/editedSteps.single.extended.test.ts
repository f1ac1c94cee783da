import type { IConnections } from 'n8n-workflow';

import { loop, mailAndStore, post } from '../../../support/workflows/retrySteps';
import type { Flow } from '../../../support/workflows/shapes';
import { editAndPublish } from '../../../support/workflows/shapes/publishedShape';
import { appendAll, ON_REQUEST, rows, set, stepServices } from './stepServices';

/* Publishing an edit between two attempts does not ask for a write to be repeated. */

const { world, node, worker, runAcross, republish, replay, service } = stepServices();

type Edit = Parameters<typeof republish>[1];
type Draft = Parameters<Edit>[0];

async function runEdited(queue: string, build: (made: Flow) => unknown, edit: Edit) {
  const flow = await worker(queue, build, { trigger: ON_REQUEST });
  return { ...(await runAcross(flow, queue, () => republish(flow.id, edit))), flow };
}

const named = ({ nodes }: Draft, name: string) =>
  nodes.find((each) => each.name === name) as Draft['nodes'][number];

const to = (name: string): IConnections[string] => ({
  main: [[{ node: name, type: 'main', index: 0 }]],
});

function rename(draft: Draft, from: string, name: string) {
  named(draft, from).name = name;
  const renamed = JSON.parse(
    JSON.stringify(draft.connections).replaceAll(`"${from}"`, `"${name}"`),
  ) as IConnections;
  Reflect.deleteProperty(draft.connections, from);
  Object.assign(draft.connections, renamed);
}

/** Puts a node between a node and its only successor. */
const insert =
  (after: string, part: ReturnType<typeof set>): Edit =>
  ({ nodes, connections }) => {
    nodes.push({ ...part, id: part.name, position: [0, 0] });
    Object.assign(connections, { [part.name]: connections[after], [after]: to(part.name) });
  };

const KEPT = { state: 'done', effects: { Mail: 1, Store: 2 } };
const REFUSED = {
  state: 'dead_lettered',
  reason: 'cannot_continue',
  message: expect.stringContaining('without repeating "Mail"') as string,
};

test.concurrent.each<[string, Edit]>([
  ['edited', (draft) => (named(draft, 'Mail').parameters.jsonBody = '["new"]')],
  ['renamed', (draft) => rename(draft, 'Mail', 'Letter')],
  ['given a node before it', insert('Trigger', set('New', '{ more: true }'))],
  [
    'removed',
    (draft) => {
      draft.nodes.splice(draft.nodes.indexOf(named(draft, 'Mail')), 1);
      Reflect.deleteProperty(draft.connections, 'Mail');
      draft.connections.Trigger = to('Store');
    },
  ],
])('a finished write that is %s does not run again', async (what, edit) => {
  expect(await runEdited(what.split(' ')[0] ?? '', mailAndStore(503), edit)).toMatchObject(KEPT);
});

test.concurrent(
  'a node that replaces a finished write does not run until a person asks for it',
  async () => {
    const task = await runEdited('replaced', mailAndStore(503), (draft) => {
      rename(draft, 'Mail', 'Other Mail');
      named(draft, 'Other Mail').id = 'other';
    });
    expect(task).toMatchObject({ ...REFUSED, effects: { Mail: 1, Store: 1 } });
    await replay('replaced', '--start-over');
    expect(await task.flow.ended()).toMatchObject({
      state: 'done',
      effects: { Mail: 2, Store: 2 },
    });
  },
);

test.concurrent('an edited node after the last write runs again', async () => {
  const task = await runEdited(
    'later',
    (made) =>
      appendAll(
        made,
        post(made, 'Mail'),
        set('Body', '{ to: 1 }'),
        post(made, 'Store', [429], '={{ [$json.to] }}'),
      ),
    (draft) => (named(draft, 'Body').parameters.jsonOutput = '={{ { to: 2 } }}'),
  );
  expect([task.starts, task.effects.Mail, task.flow.bodies('Store')]).toEqual([
    ['Body'],
    1,
    ['[1]', '[2]'],
  ]);
});

describe('in a loop', () => {
  const passes = (made: Flow) =>
    loop(made, 4, () => made.append(post(made, 'Mail', [200, 200, 429])));

  test.concurrent('a node that is added to slow it down repeats no pass', async () => {
    expect(await runEdited('slowed', passes, insert('Mail', set('Pause', '$json')))).toMatchObject({
      state: 'done',
      effects: { Mail: 5, End: 4 },
    });
  });

  test.concurrent(
    'another batch size is refused, and the task continues once that edit is undone',
    async () => {
      const task = await runEdited(
        'batched',
        passes,
        (draft) => (named(draft, 'Loop').parameters.batchSize = 2),
      );
      expect(task).toMatchObject({ ...REFUSED, effects: { Mail: 3 } });
      await editAndPublish(world, task.flow.id, 'Loop', { batchSize: 1 });
      await replay('batched');
      expect(await task.flow.ended()).toMatchObject({
        state: 'done',
        effects: { Mail: 5, End: 4 },
      });
    },
  );
});

test.concurrent('a failed node that is repaired keeps its finished items', async () => {
  const task = await runEdited(
    'mended',
    (made) => appendAll(made, ...rows('a', 'b', 'c'), post(made, 'Mail', [200, 503])),
    (draft) => (named(draft, 'Mail').parameters.jsonBody = '["new"]'),
  );
  expect(task.flow.bodies('Mail')).toEqual(['{}', '{}', '{}', '["new"]']);
});

test.concurrent('finished items are not sent again with another input', async () => {
  const task = await runEdited(
    'changed',
    (made) => appendAll(made, ...rows('a', 'b', 'c'), post(made, 'Mail', [200, 503])),
    insert('Split', set('More', '{ ...$json, more: true }')),
  );
  expect(task).toMatchObject({ ...REFUSED, effects: { Mail: 3 } });
});

test.concurrent(
  'a name that is added to Nodes That Are Safe to Repeat applies to a task that is retrying',
  async () => {
    const shop = await service((path, count) =>
      path === 'orders' ? [count === 1 ? 504 : 200] : [200, { found: shop.counts.orders ?? 0 }],
    );
    await runEdited(
      'named',
      (made) =>
        appendAll(
          made,
          shop.ask('Find', 'POST', 'rpc'),
          node.when('Missing?', '={{ $json.found }}', 0),
          shop.ask('Create', 'POST', 'orders'),
        ),
      (draft) =>
        Object.assign(named(draft, 'Trigger').parameters.retries as object, {
          repeatableNodes: 'Find',
        }),
    );
    expect(shop.counts).toEqual({ rpc: 2, orders: 1 });
  },
);

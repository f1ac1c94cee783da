import type { IDataObject } from 'n8n-workflow';

import { readAuditLog } from '../../../src/operations/actions/auditLog';
import { withRedis } from '../../../src/base/redis/client';
import { useNodeRunner } from '../../support/nodes/useNodeRunner';
import { DEAD, makeDeadLetters, QUEUE, runAll } from '../../support/engine/deadLetters';

describe('the Dead Letter operations', () => {
  const { world, n8n } = useNodeRunner();
  beforeEach(() =>
    makeDeadLetters(world, [
      { task_id: 'a', tenant: 'red', error: 'No such page' },
      { task_id: 'b', intent: 'extract', error: 'No such file' },
      { task_id: 'c' },
    ]),
  );
  afterEach(async () => {
    await world.plain.drain(DEAD);
    await world.plain.drain(QUEUE);
    await world.keys.clear();
  });

  const act = (operation: string, parameters: IDataObject = {}, jsons: IDataObject[] = [{}]) =>
    n8n.run({
      parameters: { resource: 'deadLetter', operation, queue: QUEUE, ...parameters },
      items: jsons.map((json) => ({ json })),
    });
  const jsons = async (...asked: Parameters<typeof act>): Promise<IDataObject[]> =>
    (await act(...asked)).items.map(({ json }) => json);

  it('Get Many returns simplified dead letters, full dead letters or counts', async () => {
    const all = await jsons('getMany');
    expect(all).toMatchObject([
      { task_id: 'a', reason: 'execution_failed', message: 'No such page' },
      { task_id: 'b', intent: 'extract' },
      { task_id: null, reason: 'not_json' },
    ]);
    expect(Object.keys(all[0] ?? {})).toHaveLength(11);
    const filters = { reasons: ['execution_failed'], newerThanMinutes: 5 };
    const [first, ...others] = await jsons('getMany', { filters, simple: false, limit: 1 });
    expect(others).toEqual([]);
    expect(first).toMatchObject({
      http_status: 404,
      body: { tenant: 'red' },
      stack: 'at a.ts:1',
    });
    expect(await jsons('getMany', { output: 'counts', filters })).toMatchObject([
      { looked_at: 3, matched: 2, groups: { intent: { summarise: 1, extract: 1 } } },
    ]);
    await world.plain.waitForDepth(DEAD, 3);
  });

  it('Replay republishes a dead letter with the given edit applied', async () => {
    const [deadLetter] = await jsons('getMany', { filters: { tenant: 'red' } });
    const options = { edit: '{"ref": "page:2"}', perSecond: 50 };
    const chosen = { deadLetters: 'ids', deadLetterIds: '={{ $json.id }}' };
    expect(await jsons('replay', { ...chosen, options }, [deadLetter ?? {}])).toMatchObject([
      { matched: 1, replayed: 1, failed: 0 },
    ]);
    const { settled, items, close } = await runAll(world);
    await settled(1);
    expect(items()).toMatchObject([{ task_id: 'a', ref: 'page:2' }]);
    await close();
    await world.plain.waitForDepth(DEAD, 2);
  });

  it('the audit log records a discard with its workflow and execution, but not a dry run or an empty replay', async () => {
    const options = { dryRun: true };
    await act('discard', { deadLetters: 'all', options });
    const { executionId } = await act('discard', { deadLetters: 'all' });
    await act('replay', { deadLetters: 'all' });
    const acts = await withRedis(world.redis, (redis) => readAuditLog(redis, 10));
    expect(acts.map(({ act }) => act)).toEqual([
      {
        act: 'discard',
        by: `workflow a test, execution ${executionId}`,
        queue: QUEUE,
        limit: 10_000,
        discarded: 3,
      },
    ]);
  });

  it('an operation runs only once for input items with identical parameters', async () => {
    const all = await jsons('getMany', { returnAll: true });
    const ran = await act(
      'replay',
      { deadLetters: 'all', options: { destinationQueue: 'elsewhere', dryRun: true } },
      all,
    );
    expect(ran.items).toMatchObject([{ json: { matched: 3 }, pairedItem: { item: 0 } }]);
  });

  it('a dry run only counts the matches, and a real Discard returns the deleted dead letters', async () => {
    const chosen = { deadLetters: 'filters', filters: { error: 'no such' } };
    const dry = await jsons('discard', { ...chosen, options: { dryRun: true } });
    expect(dry).toMatchObject([{ matched: 2, discarded: 0, dead_letters: [] }]);
    expect(await jsons('discard', { ...chosen, options: { maxDeadLetters: 1 } })).toMatchObject([
      {
        matched: 1,
        discarded: 1,
        dead_letters: [{ body: { task_id: 'a' }, original: { body_base64: expect.any(String) } }],
      },
    ]);
    expect(await jsons('replay', { deadLetters: 'all', options: { dryRun: true } })).toMatchObject([
      { matched: 2, replayed: 0 },
    ]);
    await world.plain.waitForDepth(DEAD, 2);
  });

  it('in node version 2.1, Discard deletes dead letters unless Dry Run is on', async () => {
    const discard = async (parameters: IDataObject) => {
      const all = {
        resource: 'deadLetter',
        operation: 'discard',
        queue: QUEUE,
        deadLetters: 'all',
      };
      const task = {
        parameters: { ...all, ...parameters },
        typeVersion: 2.1,
        items: [{ json: {} }],
      };
      return (await n8n.run(task)).items.map(({ json }) => json);
    };
    expect(await discard({ options: { dryRun: true } })).toMatchObject([
      { matched: 3, discarded: 0 },
    ]);
    expect(await discard({})).toMatchObject([{ matched: 3, discarded: 3 }]);
  });

  it.each<[string, string, IDataObject]>([
    ['Dead Letter IDs is empty', 'replay', { deadLetters: 'ids', deadLetterIds: '={{ null }}' }],
    ['Filters is empty', 'discard', { deadLetters: 'filters', filters: {} }],
    ['Older Than (Minutes) is ', 'getMany', { filters: { olderThanMinutes: -1 } }],
    ['Limit is ', 'getMany', { limit: -1 }],
    ['Max Dead Letters is ', 'discard', { deadLetters: 'all', options: { maxDeadLetters: 0 } }],
    ['Dead Letters per Second is ', 'replay', { deadLetters: 'all', options: { perSecond: 0 } }],
    ['Edit is not JSON', 'replay', { deadLetters: 'all', options: { edit: '{x' } }],
    ['Edit is ', 'replay', { deadLetters: 'all', options: { edit: '[1]' } }],
    ['Queue "nowhere" does not exist', 'getMany', { queue: 'nowhere' }],
  ])(
    'an invalid parameter fails with an error that starts with: %s',
    async (problem, operation, parameters) => {
      const { error } = await act(operation, parameters);
      expect(error?.message.slice(0, problem.length)).toBe(problem);
      expect(error?.description).toMatch(/\.$/);
    },
  );
});

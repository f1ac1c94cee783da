import type { IExecuteFunctions } from 'n8n-workflow';

import {
  type ConcurrencyLimit,
  concurrencyLimit,
} from '../../../../nodes/lib/n8nInternals/instance/concurrency';
import type { ChainLink } from '../../../../nodes/lib/n8nInternals/otherExecutions/callChain';
import { holdSlot, usesSlot } from '../../../../nodes/RunInParallel/slots';
import { FullWorker } from '../../../../src';

jest.mock('../../../../nodes/AgentSwarm/credentials');
jest.mock('../../../../nodes/lib/n8nInternals/access/services', () => ({
  n8nService: () => ({ queue: { getWorkers: () => Promise.resolve([{}, {}]) } }),
}));

const LIMIT = 'N8N_CONCURRENCY_PRODUCTION_LIMIT';

test.each([
  ['start', {}, undefined],
  ['start', { [LIMIT]: '-1' }, undefined],
  ['', { [LIMIT]: '"4"' }, 4],
  ['start', { [LIMIT]: '4', EXECUTIONS_MODE: 'queue' }, undefined],
  ['worker', {}, 10],
  ['worker --concurrency=5', { [LIMIT]: '-1' }, 5],
  ['worker --concurrency 7', {}, 7],
  ['worker --concurrency=5', { [LIMIT]: '2' }, 2],
])('"n8n %s" with the environment %j has a concurrency limit of %s', (command, env, slots) => {
  expect(concurrencyLimit(command.split(' '), env)?.slots).toBe(slots);
});

test('in regular mode, waiting executions always leave one concurrency slot free for their child tasks', async () => {
  const limit = concurrencyLimit([], { [LIMIT]: '3' }) as ConcurrencyLimit;
  const hold = (id: string) => holdSlot({} as IExecuteFunctions, { id } as ChainLink, limit);
  const [first, second, third] = await Promise.all([hold('1'), hold('2'), hold('3')]);
  expect([first, second, third].map(Boolean)).toEqual([true, true, false]);
  // Parallel tool calls share their execution's slot, and a manual execution needs no slot.
  const sameExecution = await hold('1');
  expect(sameExecution).toBeDefined();
  expect(usesSlot({ mode: 'manual' } as ChainLink, limit)).toBe(false);
  first?.release();
  expect(await hold('5')).toBeUndefined();
  sameExecution?.release();
  const fifth = await hold('5');
  expect(fifth).toBeDefined();
  for (const slot of [second, fifth]) slot?.release();
});

test("an execution in a worker's last concurrency slot stops waiting once all workers have been full for a minute", async () => {
  jest.useFakeTimers();
  jest.spyOn(FullWorker.prototype, 'register').mockResolvedValue(true);
  const renew = jest.spyOn(FullWorker.prototype, 'renew');
  const unregister = jest.spyOn(FullWorker.prototype, 'unregister').mockResolvedValue();
  const slot = await holdSlot(
    { getInstanceId: () => 'n8n' } as IExecuteFunctions,
    { id: '1', mode: 'webhook' } as ChainLink,
    concurrencyLimit(['worker', '--concurrency=1'], {}) as ConcurrencyLimit,
  );
  const starved = jest.fn();
  void slot?.starved.then(starved);
  const pass = async (ms: number, hasFreeWorker: boolean) => {
    renew.mockResolvedValue(hasFreeWorker);
    await jest.advanceTimersByTimeAsync(ms);
  };
  await pass(50_000, false);
  await pass(10_000, true);
  await pass(50_000, false);
  expect(starved).not.toHaveBeenCalled();
  await pass(10_000, false);
  expect(starved).toHaveBeenCalled();
  slot?.release();
  expect(unregister).toHaveBeenCalledTimes(1);
  jest.useRealTimers();
});

import { type IExecuteFunctions, WAIT_INDEFINITELY } from 'n8n-workflow';

import { requireRedis } from '../../../../nodes/AgentSwarm/credentials';
import { forgetMissing, isMissing } from '../../../../nodes/lib/n8nInternals/access/report';
import type { ChainLink } from '../../../../nodes/lib/n8nInternals/otherExecutions/callChain';
import { suspendUntil } from '../../../../nodes/lib/n8nInternals/resuming/resumeTimer';
import { staysSuspended } from '../../../../nodes/RunInParallel/suspend';
import { UnavailableError } from '../../../../src';
import { takeGroup } from '../../../../src/engine/groups/continuation';
import { checkWakeUp, planWakeUp } from '../../../../src/engine/groups/suspension';

jest.mock('../../../../nodes/AgentSwarm/credentials');
jest.mock('../../../../src/engine/groups/continuation');
jest.mock('../../../../src/engine/groups/suspension');

afterEach(forgetMissing);

/**
 * Mocks the context of a running node. `save` simulates n8n saving the execution as suspended, and returns the saved
 * wake-up time.
 */
function runningNode(state: object = {}) {
  const entry = { node: { name: 'Parallel' }, data: { main: [[{ json: {} }]] } };
  const stack: object[] = [];
  const record = { waitTill: undefined as unknown, executionData: { nodeExecutionStack: stack } };
  const handlers: Record<string, (run?: object) => Promise<void>> = {};
  const context = {
    runExecutionData: record,
    executeData: entry,
    additionalData: { hooks: { addHandler: (name: string, one: never) => (handlers[name] = one) } },
    putExecutionToWait: async (waitTill: Date) => void (record.waitTill = waitTill),
    getContext: () => state,
    getNode: () => entry.node,
    getExecutionId: () => '17',
  } as unknown as IExecuteFunctions;
  async function save({ callsHook = true, top = entry } = {}) {
    if (callsHook) await handlers.nodeExecuteAfter?.();
    stack.unshift(top);
    await handlers.workflowExecuteAfter?.({ waitTill: record.waitTill, data: record });
    return record.waitTill;
  }
  return { context, entry, save };
}

const WAKE_AT = new Date('2100-01-01');

test('if n8n skips the nodeExecuteAfter hook, no wake-up timer is set and the incompatibility is reported', async () => {
  const { context, save } = runningNode();
  await suspendUntil(context, WAKE_AT);
  expect(await save({ callsHook: false })).toBe(WAIT_INDEFINITELY);
  expect(isMissing('resume_timer')).toBe(true);
});

test("wake-up timers are disabled if n8n saves a copy of the node's stack entry instead of the original", async () => {
  const timerOfNext = async (savesCopy: boolean) => {
    const { context, entry, save } = runningNode();
    const top = savesCopy ? { ...entry } : entry;
    await suspendUntil(context, WAKE_AT);
    return await save({ top });
  };
  expect([await timerOfNext(false), isMissing('resume_timer')]).toEqual([WAKE_AT, false]);
  await timerOfNext(true);
  expect(await timerOfNext(false)).toBe(WAIT_INDEFINITELY);
});

test.each([
  ['before its deadline suspends again', 3_600_000, true],
  ['after its deadline does not suspend again', -1, false],
])('an execution that wakes during a Redis outage %s', async (_what, leftMs, stays) => {
  const outage = new UnavailableError('unreachable', 'Redis is down.', '');
  jest.mocked(requireRedis).mockResolvedValue(() => Promise.reject(outage));
  const suspension = { group: 'g', wakeAt: Date.now(), deadline: Date.now() + leftMs };
  const { context, save } = runningNode({ suspension });
  expect(await staysSuspended(context)).toBe(stays);
  expect(await save()).toEqual(stays ? expect.any(Date) : undefined);
});

test.each([
  ['while its group is open suspends again without reading its input', {}, true],
  ['after its group has closed goes on', { isOpen: false }, false],
  ['as a retry goes on', { execution: '16' }, false],
  ['after its caller was stopped goes on', { status: 'canceled' }, false],
])("an execution that n8n's timer wakes %s", async (_what, given, stays) => {
  const { isOpen, execution, status } = {
    isOpen: true,
    execution: '17',
    status: 'waiting',
    ...given,
  };
  jest.mocked(requireRedis).mockResolvedValue((use) => use(undefined as never));
  jest.mocked(checkWakeUp).mockResolvedValue(isOpen);
  jest.mocked(planWakeUp).mockResolvedValue({ wakeInMs: 1_800_000, leftMs: 3_600_000 });
  jest.mocked(takeGroup).mockReset().mockResolvedValue(undefined);
  const suspension = {
    group: 'g',
    execution,
    wakeAt: Date.now(),
    deadline: Date.now() + 3_600_000,
  };
  const { context, save } = runningNode({ suspension });
  const chain = [{ id: '17' }, { id: '9', status }] as ChainLink[];
  expect(await staysSuspended(context, chain)).toBe(stays);
  const wakeAt = ((await save()) as Date | undefined)?.getTime();
  const stored = jest.mocked(takeGroup).mock.calls.map(([, , waiting]) => waiting);
  expect(stored).toMatchObject(stays ? [{ execution: '17', wakeAt, callers: ['9'] }] : []);
});

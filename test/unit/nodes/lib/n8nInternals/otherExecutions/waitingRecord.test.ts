import type { ITriggerFunctions } from 'n8n-workflow';

import { n8nService } from '../../../../../../nodes/lib/n8nInternals/access/services';
import {
  errorsOfWaiting,
  readSavedExecution,
} from '../../../../../../nodes/lib/n8nInternals/otherExecutions/savedExecution';
import { checkReadiness } from '../../../../../../nodes/lib/n8nInternals/resuming/resume';

jest.mock('../../../../../../nodes/lib/n8nInternals/access/services');

const wakeAt = Date.now() + 3_600_000;
const WAITING = { execution: '17', node: 'a1', secret: 'f00d', wakeAt, callers: ['16'] };
const ROW = { status: 'waiting', waitTill: new Date(wakeAt) };
const STOP = { message: 'canceled' };

/** Mocks n8n's database. Every record that is loaded says that the execution was stopped. */
function n8nWith(rows: Record<string, object | undefined>) {
  const all: typeof rows = { 17: ROW, 16: { status: 'waiting' }, ...rows };
  jest.mocked(n8nService).mockReturnValue({ findSingleExecution: async (id: string) => all[id] });
  const load = jest.fn(async () => ({ resumeToken: 'f00d', resultData: { error: STOP } }));
  const context = { additionalData: { getRunExecutionData: load } } as unknown as ITriggerFunctions;
  return { context, load };
}

test('the record of an execution that is still in its wait is not loaded', async () => {
  const { context, load } = n8nWith({});
  expect(await errorsOfWaiting(context, WAITING)).toEqual([]);
  expect(await checkReadiness(context, WAITING)).toBe('ready');
  expect(await readSavedExecution(context, '17')).toEqual({
    kind: 'waiting',
    waitTill: ROW.waitTill,
  });
  expect(load).not.toHaveBeenCalled();
});

test('a running execution is left alone without loading its record, because it may be of another installation', async () => {
  const { context, load } = n8nWith({ 17: { status: 'running' } });
  expect(await errorsOfWaiting(context, WAITING)).toBeUndefined();
  expect(await checkReadiness(context, WAITING)).toBe('foreign');
  expect(load).not.toHaveBeenCalled();
});

test('an execution whose timer may be armed is not resumed', async () => {
  const soon = Date.now() + 10_000;
  const { context } = n8nWith({ 17: { ...ROW, waitTill: new Date(soon) } });
  expect(await checkReadiness(context, { ...WAITING, wakeAt: soon })).toBe('not_ready');
});

test.each<[string, Record<string, object | undefined>, object?]>([
  ['was stopped', { 17: { ...ROW, status: 'canceled' } }],
  ['has a caller that was stopped', { 16: { status: 'canceled' } }],
  ['has a caller that was deleted', { 16: undefined }],
  ['is in another wait', { 17: { ...ROW, waitTill: new Date(wakeAt + 1) } }],
  ['was suspended by release 1.3.0', {}, { wakeAt: undefined, callers: undefined }],
])('the record decides if the execution %s', async (...[, rows, stored]) => {
  const { context } = n8nWith(rows);
  expect(await errorsOfWaiting(context, { ...WAITING, ...stored })).toEqual([STOP]);
  expect(await checkReadiness(context, { ...WAITING, ...stored })).toBe('not_ready');
});

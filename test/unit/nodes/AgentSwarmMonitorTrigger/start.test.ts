import { startMonitor } from '../../../../nodes/AgentSwarmMonitorTrigger/trigger';
import type { OpenTrigger } from '../../../../nodes/lib/activation/backgroundStart';
import { startTrigger } from '../../../../nodes/lib/activation/startTrigger';
import { Monitor, ValidationError } from '../../../../src';

jest.mock('../../../../nodes/lib/activation/startTrigger');
jest.mock('../../../../src/operations/monitoring/monitor');

const getCredentials = jest.fn();
beforeEach(() => jest.clearAllMocks());

/** Starts the monitor as n8n does after a restart, with `servers` as its credential lookup. */
async function restartWith(servers: Parameters<OpenTrigger>[0]) {
  await startMonitor({
    getCredentials,
    getNode: () => ({ typeVersion: 3 }),
    getNodeParameter: () => undefined,
    getWorkflow: () => ({}),
    getWorkflowStaticData: () => ({}),
    getInstanceBaseUrl: () => '',
  } as never);
  const open = jest.mocked(startTrigger).mock.lastCall?.[2]() as OpenTrigger;
  return await open(servers, 'retry_forever', {} as never);
}

test('the monitor trigger starts if its credential is temporarily unreadable, but not if the credential is invalid', async () => {
  const invalid = new ValidationError('RabbitMQ Hosts', 'is empty', 'Enter it.');
  await expect(restartWith(() => Promise.reject(invalid))).rejects.toBe(invalid);
  expect(Monitor).not.toHaveBeenCalled();
  await restartWith(() => Promise.reject(new Error('The database is unavailable')));
  expect(Monitor).toHaveBeenCalledTimes(1);
});

test('the monitor trigger validates the credential that it was given without reading it again', async () => {
  await restartWith(async () => ({ redis: {}, broker: {} }) as never);
  expect(Monitor).toHaveBeenCalledTimes(1);
  expect(getCredentials).not.toHaveBeenCalled();
});

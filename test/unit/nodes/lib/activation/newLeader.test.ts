import { restoreTriggersAsLeader } from '../../../../../nodes/lib/activation/newLeader';
import { n8nService } from '../../../../../nodes/lib/n8nInternals/access/services';

jest.mock('../../../../../nodes/lib/n8nInternals/access/services');

const NODE_OF: Record<string, string> = {
  worker: 'n8n-nodes-agent-swarm.agentSwarmTrigger',
  chat: 'n8n-nodes-agent-swarm.rateLimitedChatModel',
  other: 'n8n-nodes-base.rabbitmqTrigger',
};
const instance = { isLeader: false };
const findBy = jest.fn();
const enqueued: string[] = [];
const SERVICES: Record<string, object> = {
  InstanceSettings: instance,
  WorkflowPublicationTriggerStatusRepository: { findBy },
  WorkflowHistoryRepository: {
    findOneBy: async ({ versionId = '' }) => ({ nodes: [{ type: NODE_OF[versionId] }] }),
  },
  WorkflowPublicationOutboxRepository: {
    enqueueByWorkflowIds: async (ids: string[]) => enqueued.push(...ids),
  },
};

beforeEach(() => {
  process.env.N8N_VERSION = '2.40.7';
  jest.useFakeTimers();
  SERVICES.WorkflowsConfig = { useWorkflowPublicationService: true };
  jest.mocked(n8nService).mockImplementation((name) => SERVICES[name]);
  findBy.mockResolvedValue(
    ['worker', 'chat', 'chat', 'other'].map((id) => ({ workflowId: id, versionId: id })),
  );
  restoreTriggersAsLeader();
});
afterEach(() => jest.useRealTimers());

async function restoredAs(role: 'leader' | 'follower'): Promise<string[]> {
  instance.isLeader = role === 'leader';
  await jest.advanceTimersByTimeAsync(60_000);
  return enqueued.splice(0);
}

test('the failed workflows that use the package are restored once each time the process becomes the leader', async () => {
  for (let term = 0; term < 2; term += 1) {
    expect(await restoredAs('follower')).toEqual([]);
    expect(await restoredAs('leader')).toEqual(['worker', 'chat']);
  }
});

test("failed workflows are restored although n8n's database is unavailable at first", async () => {
  findBy.mockRejectedValueOnce(new Error('Connection terminated'));
  expect(await restoredAs('leader')).toEqual(['worker', 'chat']);
});

test('failed workflows are restored only once after the package is updated in a running n8n', async () => {
  restoreTriggersAsLeader();
  expect(await restoredAs('leader')).toEqual(['worker', 'chat']);
});

test.each([
  ['are restored if n8n no longer has a flag for its publication service', {}, ['worker', 'chat']],
  [
    'are left to n8n if its publication service is off',
    { useWorkflowPublicationService: false },
    [],
  ],
])('failed workflows %s', async (_what, config, restored) => {
  SERVICES.WorkflowsConfig = config;
  expect(await restoredAs('leader')).toEqual(restored);
});

import { withRedis } from '../../../../src';
import { brokerSchema } from '../../../../src/base/domain/settings';
import { readResumeProblem } from '../../../../src/engine/groups/resumeHealth';
import { reportOutcome } from '../../../../src/engine/tasks/outcomes/reportOutcome';
import { hostOf, liveToken, SUCCEEDED } from '../../../support/engine/groups';
import { startConsumer } from '../../../support/engine/world';
import type { SwarmWorld } from '../../../support/n8n/swarmWorld';
import { useSharedN8n } from '../../../support/n8n/useSharedN8n';
import { NEWEST_VERSION } from '../../../support/nodes/nodeVersions';
import { draft, inTurn, type NodeDraft, publish } from '../../../support/nodes/workflowNodes';

const world = useSharedN8n();

/** Starts a consumer outside n8n that completes the child tasks. The task `slow` never ends. */
function startAgents({ broker, keys, redis }: SwarmWorld) {
  const host = hostOf(async (item) => {
    if (item.ref === 'slow') return undefined;
    const outcome = { kind: 'complete', result: `read ${item.ref}` } as const;
    await withRedis(redis, (client) => reportOutcome(client, liveToken(item), outcome));
    return SUCCEEDED;
  });
  const hosts = [{ host: '127.0.0.1', port: broker.port }];
  const servers = { broker: brokerSchema.parse({ hosts, vhost: keys.prefix }), redis };
  return startConsumer(servers, { queue: 'agents', prefetch: 20 }, host);
}

// n8n polls for due timers once a minute, so all cases run concurrently to share that wait.
test('Run in Parallel returns its results at the deadline even if no trigger is running to resume it', async () => {
  const { n8n, node, witness, credentials } = world;
  const agents = await startAgents(world);
  try {
    const parallel = {
      name: 'Parallel',
      type: 'n8n-nodes-agent-swarm.runInParallel',
      typeVersion: NEWEST_VERSION,
      credentials,
      parameters: {
        childrenFrom: 'list',
        children: '["quick", "slow"]',
        queue: 'agents',
        options: { deadlineMinutes: 0.1 },
      },
    };
    const results =
      '={{ JSON.stringify($input.all().map(({ json }) => json.result ?? json.state)) }}';
    const effect = (key: string) => ({ ...node.effect(key, results), executeOnce: true });
    const both = [parallel, node.merge()];
    /** Connects the nodes in sequence, and the Failed output to Merge. */
    const lineOf = (name: string, nodes: NodeDraft[]) =>
      draft(name, nodes, [
        ...inTurn(...nodes.map((one) => one.name)),
        ...(nodes.includes(parallel)
          ? [{ from: 'Parallel', to: 'Merge', output: 1, input: 1 }]
          : []),
      ]);
    const sub = await publish(n8n, lineOf('sub', [node.called(), ...both]));
    for (const [key, steps] of [
      ['direct', both],
      ['caller', [node.call(sub.id)]],
    ] as const) {
      const path = `${world.keys.prefix}-${key}`;
      const parameters = { httpMethod: 'POST', path, responseMode: 'onReceived', options: {} };
      const all = [{ ...node.webhook(path), parameters }, ...steps, effect(key)];
      await publish(n8n, lineOf(key, all));
      await fetch(`${n8n.url}/webhook/${path}`, { method: 'POST' });
    }
    const manual = [node.start(), ...both, effect('manual')];
    const { id } = await n8n.api.createWorkflow(lineOf('manual', manual));
    await n8n.api.runManually(id, 'Start');

    const keys = ['direct', 'caller', 'manual'];
    await witness.waitFor(({ counts }) => keys.every((key) => counts().has(key)));
    expect(keys.map((key) => witness.bodies(key))).toEqual(
      Array(3).fill(['["read quick","open"]']),
    );
    expect(agents.host.runs).toHaveLength(6);
    expect(await withRedis(world.redis, readResumeProblem)).toMatchObject({
      message: expect.stringContaining('No Agent Swarm Trigger'),
    });
  } finally {
    for (const run of agents.host.runs) run.end(SUCCEEDED);
    await agents.close();
  }
});

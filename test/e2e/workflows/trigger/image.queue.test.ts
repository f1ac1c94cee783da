import { VERSIONS } from '../../../../nodes/lib/forms/versions';
import { schemaVersionOf } from '../../../support/nodes/nodeVersions';
import { ACTION, completeNode } from '../../../support/n8n/swarmWorld';
import {
  draft,
  inTurn,
  publish,
  type Link,
  type NodeDraft,
} from '../../../support/nodes/workflowNodes';
import { chainRoot, MODEL_LINKS, openAiModel } from '../../../support/workflows/agentWorld';
import { useSharedN8n } from '../../../support/n8n/useSharedN8n';
import { debugFailedTask } from './debugInEditor';

/**
 * Smoke tests that must pass on every supported n8n. `.github/workflows/n8n-images.yml` runs them in n8n's Docker
 * images.
 */
const world = useSharedN8n();

/**
 * Publishes a workflow that consumes `queue`, sends it one task, and returns the JSON that the workflow posted to the
 * test's HTTP server.
 */
async function effectOf(queue: string, nodes: NodeDraft[], links: Link[]): Promise<unknown> {
  const { n8n, node, plain, witness } = world;
  const retries = { initialBackoffSeconds: 0.1, maxAttempts: 2 };
  await publish(n8n, draft(queue, [node.trigger(queue, retries), ...nodes], links));
  await plain.publish(queue, { task_id: queue, intent: 'extract' });
  await witness.waitFor(({ counts }) => counts().has(queue));
  await plain.waitForUnacked(queue, 0);
  expect(witness.counts().get(queue)).toBe(1);
  return JSON.parse(witness.bodies(queue)[0] ?? '');
}

test('a task runs once', async () => {
  const nodes = [world.node.effect(), completeNode(world.credentials)];
  const effect = await effectOf('once', nodes, inTurn('Trigger', 'Effect', 'Complete'));
  expect(effect).toMatchObject({ task_id: 'once', swarm: { attempt: 1 } });
});

test('a failed task is retried', async () => {
  const { node } = world;
  const links = [
    ...inTurn('Trigger', 'First?', 'Break'),
    { from: 'First?', to: 'Effect', output: 1 },
  ];
  const effect = await effectOf('again', [node.firstAttempt(), node.stop(), node.effect()], links);
  expect(effect).toMatchObject({ swarm: { attempt: 2 } });
});

test('Debug in Editor leaves the pinned task unchanged, even when a worker runs the execution', async () => {
  await debugFailedTask(world);
});

test('an LLM request waits until its rate limit is unblocked', async () => {
  const { rateLimits, provider, node } = world;
  const limits = { minute: { requests: 100 }, adaptive: null };
  await rateLimits.create('limited', limits, { ifThere: 'keep', skipWarmUp: true });
  const blockedUntil = Date.now() + 5000;
  await rateLimits.block('limited', 5000);
  const nodes = [chainRoot(), node.limitedModel('limited'), openAiModel(world, 'limited')];
  const { status } = await world.run(nodes, [...inTurn('Start', 'Root'), ...MODEL_LINKS]);
  expect(status).toBe('success');
  expect(provider.calls.map(({ at }) => at >= blockedUntil)).toEqual([true]);
});

test.each(VERSIONS)(
  "n8n serves an operation's output schema for node version %s to the editor",
  async (version) => {
    const answer = await fetch(
      `${world.n8n.url}/schemas/${ACTION}/${schemaVersionOf(version)}/task/get.json`,
    );
    expect(answer.status).toBe(200);
    expect(await answer.json()).toMatchObject({ properties: { state: { type: 'string' } } });
  },
);

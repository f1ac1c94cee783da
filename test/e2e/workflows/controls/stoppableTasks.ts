import type { SharedN8nFixture } from '../../../support/n8n/useSharedN8n';
import type { NodeDraft } from '../../../support/nodes/workflowNodes';

/** Publishes an error workflow and a webhook that cancels tasks, and returns functions that start and stop tasks. */
export function stoppableTasks(world: SharedN8nFixture) {
  const { node, line, hook, send, reaches, runs } = world;
  const step = (queue: string, name: string): NodeDraft => ({
    ...node.effect(`${queue}/${name}`, '={{ { url: $execution.resumeUrl, id: $execution.id } }}'),
    name,
    onError: 'continueRegularOutput',
  });
  const seen = async (effect: string) => {
    await world.witness.waitFor(() => runs(effect) > 0);
    return JSON.parse(world.witness.bodies(effect)[0] ?? '') as { url: string; id: string };
  };
  const approve = async (queue: string) => {
    const { pathname, search } = new URL((await seen(`${queue}/ask`)).url);
    return (await fetch(`${world.n8n.url}${pathname}${search}`)).status;
  };
  const settings = { errorWorkflow: '' };
  let cancel: Awaited<ReturnType<typeof hook>>;
  beforeAll(async () => {
    const onError = {
      name: 'Error',
      type: 'n8n-nodes-base.errorTrigger',
      typeVersion: 1,
      parameters: {},
    };
    const report = node.effect('error', '={{ [$json.workflow.name, $json.task?.reason] }}');
    const errors = await line('errors', [onError, report]);
    settings.errorWorkflow = errors.id;
    const names = {
      task: 'key',
      queue: '={{ $json.body.queue }}',
      key: '={{ $json.body.key ?? "a" }}',
    };
    cancel = await hook(
      'cancel',
      node.task('Cancel', 'cancel', { ...names, options: { includeResult: true } }),
    );
  });

  /** Starts a task whose nodes end with the effect `mail`, and returns the IDs of its workflows. */
  async function start(queue: string, nodes: NodeDraft[], isNested = false, trigger = {}) {
    const all = [...nodes, step(queue, 'mail')];
    const inner = isNested
      ? await line(`${queue}-inner`, [node.called(), ...all], settings)
      : undefined;
    const own = inner
      ? [{ ...node.call(inner.id), onError: 'continueRegularOutput' as const }, step(queue, 'mail')]
      : all;
    const { id } = await line(
      queue,
      [node.trigger(queue, { prefetch: 1, ...trigger }), ...own],
      settings,
    );
    await send(queue, 'a');
    return inner ? [id, inner.id] : [id];
  }
  async function expectStopped(queue: string, workflows: string[]) {
    for (const workflowId of workflows)
      await world.n8n.api.recorded(1, { workflowId, status: 'canceled' });
    await reaches(queue, 'a', 'canceled');
    expect(runs(`${queue}/mail`)).toBe(0);
  }

  /** Fails a task, and checks that only this task has started the error workflow and that no stopped task sent its mail. */
  async function expectNoLateEffects() {
    await start('fails', [node.stop()], false, { maxAttempts: 1 });
    // A wait that has timed out is a dead letter, and so starts the error workflow before any stop.
    const reports = () =>
      world.witness.bodies('error').filter((body) => !body.includes('wait_timeout'));
    await world.witness.waitFor(() => reports().length > 0);
    expect(reports()).toEqual([expect.stringContaining('fails')]);
    expect(
      [...world.witness.counts().keys()].filter(
        (key) => key.endsWith('/mail') && !key.startsWith('own'),
      ),
    ).toEqual([]);
  }

  return {
    settings,
    step,
    seen,
    approve,
    start,
    expectStopped,
    expectNoLateEffects,
    cancel: (body: object) => cancel(body),
  };
}

import type { ErrorItem } from '../../../../nodes/lib/n8nInternals/otherExecutions/errorWorkflow';
import type { FailedTask } from '../../../../src/base/domain/host';
import { useSharedN8n } from '../../../support/n8n/useSharedN8n';
import { builtIn, type NodeDraft } from '../../../support/nodes/workflowNodes';

export type Report = Required<ErrorItem> & Partial<Pick<FailedTask, 'task'>>;

export const ERROR_TRIGGER = builtIn('Error', 'errorTrigger', 1);

/**
 * Calls `useSharedN8n`, publishes an error workflow, and returns steps for workers that use it. An effect whose key is
 * `<name>.<status>.<status>…` responds with those statuses, and then with 200.
 */
export function errorWorkflows() {
  const world = useSharedN8n({
    witness: { answer: (key, count) => Number(key.split('.')[count] ?? 200) },
  });
  const { node, line, send } = world;
  const settings = { errorWorkflow: '' };
  const received = () => world.witness.bodies('error').map((body) => JSON.parse(body) as Report);
  const trigger = (queue: string, fields = {}) =>
    node.trigger(queue, { initialBackoffSeconds: 0.1, maxAttempts: 2, ...fields });
  const worker = (queue: string, nodes: NodeDraft[], fields = {}, more = {}) =>
    line(queue, [trigger(queue, fields), ...nodes], { ...settings, ...more });
  beforeAll(async () => {
    settings.errorWorkflow = (await line('errors', [ERROR_TRIGGER, node.effect('error')])).id;
    await worker('marker', [node.stop()], { maxAttempts: 1 });
  });

  let [markers, read] = [0, 0];
  /** Returns the items that error workflows have received since the last call, of which there are at least `count`. */
  async function reports(count: number): Promise<Report[]> {
    const fresh = () =>
      received()
        .filter(({ workflow }) => workflow.name !== 'marker')
        .slice(read);
    await world.witness.waitFor(() => fresh().length >= count);
    // Any further item would arrive before that of a task which has yet to run.
    const marker = `marker-${++markers}`;
    await send('marker', marker);
    await world.witness.waitFor(() => received().some(({ task }) => task?.task_id === marker));
    const found = fresh();
    read += found.length;
    return found;
  }
  return { ...world, world, settings, trigger, worker, reports };
}

import { releaseRows, toNodeItems } from '../../../nodes/lib/executions/taskRows';
import type { ItemShape } from '../../../nodes/lib/forms/itemShape';
import type { DeliveryItem } from '../../../src/base/domain/host';
import { tokenOf, writeToken } from '../../../src/base/redis/deliveryToken';

/** An unsigned delivery token for the task with this key. */
export const tokenFor = (key: string): string =>
  writeToken(tokenOf('queue', { key, fence: 1, since: 1 }, 'f00d'));

/** A task as the engine hands it to the trigger. */
export const taskFor = (key: string, more: Partial<DeliveryItem> = {}): DeliveryItem => ({
  task_id: key,
  intent: 'process',
  ref: null,
  tenant: null,
  deadline: null,
  data: { name: key },
  swarm: {
    delivery: tokenFor(key),
    queue: 'queue',
    attempt: 1,
    last_attempt: false,
    message: { exchange: '', routing_key: 'queue', redelivered: false },
  },
  ...more,
});

/** Returns what the trigger emits for these tasks, what it then outputs, and the execution's flow context. */
export function releasedRows(tasks: readonly DeliveryItem[], shape: ItemShape) {
  const [emitted, flow] = [toNodeItems(tasks, shape), {}];
  return { emitted, flow, items: releaseRows({ getContext: () => flow }, emitted) };
}

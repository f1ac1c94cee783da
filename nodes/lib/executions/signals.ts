import type { IExecuteFunctions } from 'n8n-workflow';

import { readStrain, sendSignal, type Signal, type WithRedis } from '../../../src/internal';
import { concurrencyLimit, countSlots } from '../n8nInternals/instance/concurrency';
import { onRefusal } from './errors/watch';

/** Tells the trigger of a task what its execution finds out about the number of tasks that can run at once. */
export function signalLoad(
  context: IExecuteFunctions,
  withRedis: WithRedis,
  queueId: string,
): void {
  const send = (signal: Signal) => sendSignal(withRedis, queueId, signal);
  onRefusal(context, (name) => send({ kind: 'refusals', name }));
  // In regular mode, the trigger is in this process and sees the rest itself.
  const limit = concurrencyLimit();
  if (limit?.of !== 'worker') return;
  const strain = readStrain();
  if (strain && strain !== 'busy') send({ kind: strain });
  countSlots(context, limit).then(
    (count) => send({ kind: 'slots', slots: { count, setting: limit.setting } }),
    () => undefined,
  );
}

import { Consumer } from '../../../../src/consumer/consumer';
import type { ConsumerStart } from '../../../../src/consumer/context';
import type { RunEnd } from '../../../../src/domain/outcome';
import { WaitingTasks } from '../../../../src/tasks/waitingTasks';
import { endOf } from './cases';

/** How a consumer is started, as it is sent to another process. */
export interface KillableStart extends Pick<
  ConsumerStart,
  'settings' | 'conversation' | 'broker' | 'redis'
> {
  readonly id: string;
  /** Its runs never end. */
  readonly hangs: boolean;
}

export type Report =
  | { readonly kind: 'ready' | 'running'; readonly id: string }
  | { readonly kind: 'failed'; readonly id: string; readonly error: string };

// The periodic check of waiting tasks calls `scheduleCheck` at any time, which would count as a step of the delivery.
// The consumers that take over still run it.
WaitingTasks.prototype['checkDue'] = () => Promise.resolve();

const report = (one: Report) => process.send?.(one);

/** The process that `killableProcess.ts` starts. */
process.on('message', ({ id, hangs, ...start }: KillableStart) => {
  Consumer.start({
    ...start,
    workflow: { name: 'killed' },
    // As n8n starts a trigger again. On a busy machine RabbitMQ can refuse the first of many queues.
    connect: 'retry_forever',
    emit: (name) => name === 'ready' && report({ kind: 'ready', id }),
    host: {
      start: async ([item]) => {
        report({ kind: 'running', id });
        const end = hangs || !item ? undefined : endOf(item);
        return end ?? (await new Promise<RunEnd>(() => undefined));
      },
    },
  }).catch((error: unknown) => report({ kind: 'failed', id, error: String(error) }));
});
process.once('disconnect', () => process.exit(0));

import type { RunEnd } from '../../../../../src/base/domain/outcome';
import { Consumer } from '../../../../../src/engine/consumer/consumer';
import type { ConsumerStart } from '../../../../../src/engine/consumer/wiring';
import { WaitNodePoller } from '../../../../../src/engine/tasks/execution/waitNodePoller';
import { endOf } from './cases';

/** The start options of a consumer, which the test sends to the child process over IPC. */
export interface KillableStart extends Pick<
  ConsumerStart,
  'settings' | 'conversation' | 'broker' | 'redis'
> {
  readonly id: string;
  /** Whether the consumer's runs hang forever. */
  readonly hangs: boolean;
}

export type Report =
  | { readonly kind: 'ready' | 'running'; readonly id: string }
  | { readonly kind: 'failed'; readonly id: string; readonly error: string };

// The test kills this process after a fixed number of Redis and RabbitMQ calls. Disable the periodic check of waiting
// tasks, whose `scheduleCheck` calls would upset that count. Replacement consumers still run the check.
WaitNodePoller.prototype.run = () => Promise.resolve();

const report = (one: Report) => process.send?.(one);

/** Entry point of the child process that `killableProcess.ts` forks. Each IPC message starts a consumer. */
process.on('message', ({ id, hangs, ...start }: KillableStart) => {
  Consumer.start({
    ...start,
    workflow: { name: 'killed' },
    // Retry, as n8n does when a trigger fails to start. On a busy machine, RabbitMQ can reject the first of many new
    // queues.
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

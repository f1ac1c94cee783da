import type { DeliveryItem } from '../../../../src/base/domain/host';
import type { RunEnd } from '../../../../src/base/domain/outcome';
import { readCallbackSettings } from '../../../../src/engine/callbacks/urls';
import { Consumer } from '../../../../src/engine/consumer/consumer';
import type { ConsumerContextOptions, ConsumerStart } from '../../../../src/engine/consumer/wiring';
import type { Happened } from '../../../support/engine/world';

/** The serialisable start options of a consumer, which the test sends to the child process over IPC. */
export interface TriggerStart
  extends
    Pick<ConsumerStart, 'settings' | 'conversation' | 'broker' | 'redis' | 'instance'>,
    Pick<ConsumerContextOptions, 'backlogCapacity' | 'spillLanes'> {
  readonly isQueueMode: boolean;
  readonly callbackUrl: string;
}

export type Command =
  | { readonly kind: 'publish'; readonly start: TriggerStart }
  | { readonly kind: 'end'; readonly run: number; readonly end: RunEnd };

export type Report =
  | { readonly kind: 'run'; readonly run: number; readonly items: readonly DeliveryItem[] }
  | { readonly kind: 'resume'; readonly execution: string }
  | { readonly kind: 'event'; readonly happened: Happened };

const report = (one: Report) => process.send?.(one);
const ends = new Map<number, (end: RunEnd) => void>();
let consumer: Consumer | undefined;
let publishing = Promise.resolve();

async function publish({ isQueueMode, callbackUrl, ...start }: TriggerStart): Promise<void> {
  await consumer?.close();
  consumer = await Consumer.start({
    ...start,
    workflow: { name: 'scenario' },
    connect: 'retry_forever',
    callbacks: readCallbackSettings({ AGENT_SWARM_CALLBACK_URLS: callbackUrl }),
    emit: (name, event) => report({ kind: 'event', happened: { name, event } as Happened }),
    host: {
      remote: isQueueMode,
      start: (items) =>
        new Promise((end) => {
          const run = ends.size;
          ends.set(run, end);
          report({ kind: 'run', run, items });
        }),
      resume: async ({ execution }) => void report({ kind: 'resume', execution }),
    },
  });
}

// Entry point of the child process that `triggerProcess.ts` forks. An unhandled rejection exits the process, which the
// scenario reports as a defect.
process.on('message', (command: Command) => {
  if (command.kind === 'end') ends.get(command.run)?.(command.end);
  else publishing = publishing.then(() => publish(command.start));
});
process.once('disconnect', () => process.exit(0));

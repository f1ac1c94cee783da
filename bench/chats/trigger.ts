import { setTimeout as sleep } from 'node:timers/promises';

import type { RunHost } from '../../src/base/domain/host';
import { serve } from '../../test/support/process/forked';
import { startConsumer, TestHost } from '../../test/support/engine/world';
import { type ChatRun, type ChatTrigger, now, QUEUE } from './chatRun';

interface RunData {
  readonly chat: number;
  readonly messages: readonly { readonly data: { readonly index: number } }[];
}

/** A trigger process of the `chats` benchmark. The parent process can ask it for the runs that have finished so far. */
void serve(async ({ servers, prefetch, quietMs, runMs }: ChatTrigger) => {
  const runs: ChatRun[] = [];
  const start: RunHost['start'] = async ([item]) => {
    const startedAt = now();
    const { chat, messages } = item?.data as unknown as RunData;
    await sleep(runMs);
    runs.push({
      chat,
      messages: messages.map(({ data }) => data.index),
      startedAt,
      endedAt: now(),
    });
    return { kind: 'succeeded' };
  };
  const options = { queue: QUEUE, prefetch, conversation: { from: 'data.chat', quietMs } };
  await startConsumer(servers, options, new TestHost(), { host: { start } });
  return async () => runs;
});

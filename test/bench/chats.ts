/**
 * People who type while an agent works: each chat gets five lines within ten seconds, and a run takes eight. Real RabbitMQ
 * and Redis, the engine without n8n, and runs that only wait.
 *
 * `late_ms`: how much later than planned a run begins. It is planned when the silence after the last line is over, and the
 * run before has ended.
 *
 * Arguments: --chats 500 --silence 3 (seconds) --run 8 (seconds) --json (the last line alone)
 */
import { performance } from 'node:perf_hooks';
import { setTimeout as sleep } from 'node:timers/promises';

import type { DeliveryItem } from '../../src/domain/host';
import { quantile } from '../support/quantile';
import { startRabbitMq } from '../support/rabbitMq';
import { startRedis } from '../support/redis';
import { runMain } from '../support/runMain';
import { dispatchAll } from '../support/dispatchAll';
import { startConsumer, TestHost } from '../support/world';
import { machine, readOptions, rounded, settingsFor } from './shared/benchmark';

const LINES = 5;
const TYPING_MS = 10_000;
const { chats, silence, run, say } = readOptions({ chats: 500, silence: 3, run: 8 });

interface Chat {
  readonly sentAt: number[];
  readonly answered: number[];
  runs: number;
  /** When the last run ended, ms of the monotonic clock. */
  endedAt: number;
}

async function main(): Promise<void> {
  const rabbit = await startRabbitMq();
  const redisServer = await startRedis();
  const servers = settingsFor({ rabbit, redisServer });
  const all = Array.from({ length: chats }, (): Chat => ({
    sentAt: [],
    answered: [],
    runs: 0,
    endedAt: 0,
  }));
  const late: number[] = [];
  const work = async ([item]: readonly DeliveryItem[]) => {
    const now = performance.now();
    const { chat, messages } = item?.data as {
      chat: number;
      messages: { data: { line: number } }[];
    };
    const one = all[chat] as Chat;
    const lines = messages.map(({ data }) => data.line);
    const last = one.sentAt[Math.max(...lines)] ?? 0;
    late.push(now - Math.max(last + silence * 1000, one.endedAt));
    one.answered.push(...lines);
    one.runs += 1;
    await sleep(run * 1000);
    one.endedAt = performance.now();
    return { kind: 'succeeded' } as const;
  };
  const conversation = { from: 'data.chat', quietMs: silence * 1000 };
  const consumer = await startConsumer(
    servers,
    { queue: 'chats', prefetch: Math.min(2000, chats), conversation },
    Object.assign(new TestHost(), { start: work }),
  );
  try {
    await Promise.all(
      all.map(async ({ sentAt }, chat) => {
        // At other moments in each chat, and the same in each run of the benchmark.
        const pauses = Array.from(
          { length: LINES },
          (_, line) => 1 + ((chat * 7 + line * 13) % 10),
        );
        const sum = pauses.reduce((one, other) => one + other, 0);
        for (const [line, pause] of pauses.entries()) {
          await sleep((pause / sum) * TYPING_MS);
          sentAt.push(performance.now());
          const to = { kind: 'queue', queue: 'chats' } as const;
          const data = { chat, line, text: `line ${line}` };
          await dispatchAll(servers.broker, [
            { to, intent: 'chat', taskId: `${chat}-${line}`, data },
          ]);
        }
      }),
    );
    while (all.some(({ answered }) => answered.length < LINES)) await sleep(100);
    await consumer.settled(late.length);
  } finally {
    await consumer.close();
    await redisServer.stop();
    await rabbit.stop();
  }
  const inOrder = all.filter(({ answered }) => answered.every((line, at) => line === at));
  const result = {
    bench: 'chats',
    settings: { chats, silence, run, rabbitmq: rabbit.version, ...machine() },
    answered: all.reduce((sum, { answered }) => sum + answered.length, 0),
    chats_in_order: inOrder.length,
    most_runs: Math.max(...all.map(({ runs }) => runs)),
    runs: late.length,
    late_ms: {
      earliest: rounded(Math.min(...late)),
      p50: rounded(quantile(late, 0.5)),
      p99: rounded(quantile(late, 0.99)),
      latest: rounded(Math.max(...late)),
    },
  };
  say(JSON.stringify(result.settings));
  console.log(JSON.stringify(result));
}

runMain(main);

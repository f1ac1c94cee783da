/**
 * Simulates users who keep typing while an agent works. Each chat gets five messages within ten seconds. A run answers
 * a batch of messages, and is simulated by an eight-second sleep. Two triggers in separate processes share the queue.
 * The benchmark uses real RabbitMQ and Redis servers, but no n8n.
 *
 * `late_ms` measures how late a run starts. The target is one second. A run should start once the debounce interval has
 * elapsed and the chat's previous run has ended. The interval is timed from the Dispatch call for the run's last
 * message, so `late_ms` includes the time that this message takes to reach Redis.
 *
 * Exits with 1 when a message is missing, answered twice or out of order, or when two runs of a chat overlap.
 *
 * Arguments: --chats 500 --triggers 2 --debounce 3 (seconds) --run 8 (seconds) --json (print only the result)
 */
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';

import type { BrokerSettings } from '../src/base/domain/settings';
import { dispatchAll } from '../test/support/engine/dispatchAll';
import { startForked } from '../test/support/process/forked';
import { startOwning } from '../test/support/process/owned';
import { quantile } from '../test/support/time/quantile';
import { startRabbitMq } from '../test/support/servers/rabbitMq';
import { startRedis } from '../test/support/servers/redis';
import { runMain } from '../test/support/process/runMain';
import { type ChatRun, type ChatTrigger, now, QUEUE } from './chats/chatRun';
import { machine, readOptions, rounded, settingsFor } from './shared/benchmark';

const MESSAGES = 5;
const TYPING_MS = 10_000;
/** How long to wait after the last message is sent before unanswered messages count as missing, in ms. */
const PATIENCE_MS = 120_000;
/**
 * Extra time to watch for duplicate answers, in ms. Each waiting chat message has a backup copy in a delay queue. The
 * copy could cause a duplicate when its delay ends. For a message that has waited 6.4 s, that delay is 12.8 s, so this
 * value is slightly longer.
 */
const COPIES_RETURN_MS = 13_000;
const TARGET_MS = 1000;

const { say, ...options } = readOptions({ chats: 500, triggers: 2, debounce: 3, run: 8 });
const { chats, triggers, debounce, run } = options;

/**
 * Sends the messages of one chat, with pauses that are deterministic but differ between chats.
 *
 * @returns the time at which each message was sent
 */
async function type(broker: BrokerSettings, chat: number): Promise<number[]> {
  const pauses = Array.from({ length: MESSAGES }, (_, index) => 1 + ((chat * 7 + index * 13) % 10));
  const total = pauses.reduce((sum, pause) => sum + pause, 0);
  const sentAt: number[] = [];
  for (const [index, pause] of pauses.entries()) {
    await sleep((pause / total) * TYPING_MS);
    sentAt.push(now());
    const data = { chat, index, text: `message ${index}` };
    const [result] = await dispatchAll(broker, [
      { to: { kind: 'queue', queue: QUEUE }, intent: 'chat', taskId: `${chat}-${index}`, data },
    ]);
    if (!result?.ok) throw result?.error;
  }
  return sentAt;
}

const distinctAnswers = (runs: readonly ChatRun[]) =>
  new Set(runs.flatMap(({ chat, messages }) => messages.map((index) => `${chat}-${index}`))).size;

function judge(runs: readonly ChatRun[], sentAt: readonly number[][]) {
  const late: number[] = [];
  let [inOrder, overlapping] = [0, 0];
  for (const [chat, times] of sentAt.entries()) {
    const own = runs.filter((one) => one.chat === chat).sort((a, b) => a.startedAt - b.startedAt);
    if (own.flatMap(({ messages }) => messages).join() === [...times.keys()].join()) inOrder += 1;
    own.forEach(({ messages, startedAt }, index) => {
      const previousEnd = own[index - 1]?.endedAt ?? 0;
      if (startedAt < previousEnd) overlapping += 1;
      const quietAt = (times[Math.max(...messages)] ?? NaN) + debounce * 1000;
      late.push(startedAt - Math.max(quietAt, previousEnd));
    });
  }
  const answered = distinctAnswers(runs);
  return {
    answered,
    missing: chats * MESSAGES - answered,
    duplicates: runs.flatMap(({ messages }) => messages).length - answered,
    chats_in_order: inOrder,
    overlapping_runs: overlapping,
    runs: runs.length,
    runs_later_than_target: late.filter((ms) => ms > TARGET_MS).length,
    late_ms: {
      earliest: rounded(Math.min(...late)),
      p50: rounded(quantile(late, 0.5)),
      p99: rounded(quantile(late, 0.99)),
      latest: rounded(Math.max(...late)),
    },
  };
}

const measure = () =>
  startOwning(async ({ own, stop }) => {
    const [rabbit, redisServer] = await Promise.all([own(startRabbitMq()), own(startRedis())]);
    const servers = settingsFor({ rabbit, redisServer });
    // Give each trigger enough concurrency for all chats, so that no run waits for a slot.
    const prefetch = Math.min(2000, chats);
    const given: ChatTrigger = { servers, prefetch, quietMs: debounce * 1000, runMs: run * 1000 };
    const processes = await Promise.all(
      Array.from({ length: triggers }, () =>
        own(startForked<'runs', ChatRun[]>(join(__dirname, 'chats', 'trigger.ts'), given)),
      ),
    );
    const endedRuns = () => Promise.all(processes.map((one) => one.ask('runs')));

    say(`${chats} chats send ${MESSAGES} messages each to ${triggers} triggers`);
    const sentAt = await Promise.all(
      Array.from({ length: chats }, (_, chat) => type(servers.broker, chat)),
    );
    const deadline = now() + PATIENCE_MS;
    while (distinctAnswers((await endedRuns()).flat()) < chats * MESSAGES && now() < deadline) {
      await sleep(1000);
    }
    await sleep(COPIES_RETURN_MS + given.quietMs + given.runMs);
    const byTrigger = await endedRuns();
    await stop();
    return {
      bench: 'chats',
      settings: { chats, triggers, debounce, run, rabbitmq: rabbit.version, ...machine() },
      ...judge(byTrigger.flat(), sentAt),
      runs_by_trigger: byTrigger.map(({ length }) => length),
    };
  });

runMain(async () => {
  const result = await measure();
  console.log(JSON.stringify(result));
  if (result.chats_in_order < chats || result.overlapping_runs > 0) {
    throw new Error('Not every chat was answered once, in order and one run at a time.');
  }
});

/**
 * What limits for tenants do to the tasks of others. The engine alone, without n8n, with two tasks of each tenant at once.
 *
 * - alone: ten tasks of a small tenant, and nothing else
 * - behind: 10,000 tasks of a large tenant are in the queue before them when the trigger starts
 * - live: the ten are sent while the tasks of the large tenant wait
 * - tenants: 10,000 tenants with one task each that ends at once, with the limit and without it
 * - minute: 25 tasks of a tenant that may start 20 in a minute; when the first of the others starts
 *
 * Arguments: --messages 10000 --run 500 (ms of a run) --rounds 3 --only <name> --json (the last line alone)
 */
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';

import { connect } from 'amqplib';

import type * as engineFace from '../../src';

import type { ConsumerOptions } from '../../src/domain/settings';
import { median } from '../support/median';
import { startRabbitMq } from '../support/rabbitMq';
import { startRedis } from '../support/redis';
import { runMain } from '../support/runMain';
import { BUILD } from './engine/engine';
import { machine, readOptions, rounded, settingsFor } from './shared/benchmark';

const { messages, run, rounds, only, say } = readOptions({
  messages: 10_000,
  run: 500,
  rounds: 3,
  only: undefined as string | undefined,
});

const SMALL = 10;
const PREFETCH = 50;

interface Ended {
  readonly tenant: string;
  /** ms of the monotonic clock. */
  readonly began: number;
  readonly at: number;
}

async function main(): Promise<void> {
  const rabbit = await startRabbitMq();
  const redisServer = await startRedis();
  try {
    const load = createRequire(__filename);
    const engine = load(join(BUILD, 'src', 'index.js')) as typeof engineFace;
    const servers = settingsFor({ rabbit, redisServer });
    const connection = await connect(rabbit.url);
    const channel = await connection.createConfirmChannel();
    let queues = 0;

    const send = async (queue: string, tenants: readonly string[]) => {
      for (const [n, tenant] of tenants.entries()) {
        const task = {
          task_id: `${tenant}-${n}`,
          intent: 'x',
          tenant,
          data: { text: 'x'.repeat(1000) },
        };
        const options = { persistent: true, messageId: task.task_id };
        channel.publish('', queue, Buffer.from(JSON.stringify(task)), options);
        if (n % 1000 === 999) await channel.waitForConfirms();
      }
      await channel.waitForConfirms();
    };

    /** Consumes a queue, whose tasks may be there before. */
    const open = async (
      limits: Partial<ConsumerOptions>,
      runMs: number,
      before: readonly string[] = [],
    ) => {
      const queue = `tenants-${(queues += 1)}`;
      const ends: Ended[] = [];
      let changed: () => void = () => undefined;
      const start = () =>
        engine.Consumer.start({
          ...servers,
          settings: engine.consumerSchema.parse({
            topology: { queue },
            prefetch: PREFETCH,
            drainMs: 0,
            ...limits,
          }),
          host: {
            async start([item]) {
              const began = performance.now();
              if (runMs > 0) await delay(runMs);
              ends.push({ tenant: item?.tenant ?? '', began, at: performance.now() });
              changed();
              return { kind: 'succeeded' };
            },
          },
          workflow: { name: 'bench' },
          connect: 'fail_fast',
          emit: () => undefined,
        });
      if (before.length > 0) {
        await (await start()).close();
        await send(queue, before);
      }
      const since = performance.now();
      const consumer = await start();
      const ended = async (count: number, tenant?: string): Promise<Ended[]> => {
        for (;;) {
          const found = ends.filter((one) => tenant === undefined || one.tenant === tenant);
          if (found.length >= count) return found;
          await new Promise<void>((resolve) => (changed = resolve));
        }
      };
      return { queue, since, ended, close: () => consumer.close() };
    };

    const fill = (tenant: string, count: number) => Array<string>(count).fill(tenant);
    const limits = { tenantAtOnce: 2 };
    const last = (all: readonly Ended[]) => Math.max(...all.map(({ at }) => at));

    const scenarios: Record<string, () => Promise<number>> = {
      async alone() {
        const { since, ended, close } = await open(limits, run, fill('small', SMALL));
        const ms = last(await ended(SMALL, 'small')) - since;
        await close();
        return ms;
      },
      async behind() {
        const before = [...fill('large', messages), ...fill('small', SMALL)];
        const { since, ended, close } = await open(limits, run, before);
        const ms = last(await ended(SMALL, 'small')) - since;
        await close();
        return ms;
      },
      async live() {
        const { queue, ended, close } = await open(limits, run, fill('large', messages));
        while ((await channel.checkQueue(queue)).messageCount > 0) await delay(50);
        const since = performance.now();
        await send(queue, fill('small', SMALL));
        const ms = last(await ended(SMALL, 'small')) - since;
        await close();
        return ms;
      },
      async tenants() {
        const each = Array.from({ length: messages }, (_, n) => `tenant-${n}`);
        const { since, ended, close } = await open(limits, 0, each);
        const ms = last(await ended(messages)) - since;
        await close();
        return ms;
      },
      async tenants_without() {
        const each = Array.from({ length: messages }, (_, n) => `tenant-${n}`);
        const { since, ended, close } = await open({}, 0, each);
        const ms = last(await ended(messages)) - since;
        await close();
        return ms;
      },
      async minute() {
        const { ended, close } = await open({ tenantPerMinute: 20 }, 0, fill('small', 25));
        const began = (await ended(25)).map((one) => one.began).sort((a, b) => a - b);
        await close();
        return (began[20] ?? NaN) - (began[0] ?? NaN);
      },
    };

    const taken: Record<string, number> = {};
    for (const [name, measure] of Object.entries(scenarios)) {
      if (only !== undefined && !name.startsWith(only)) continue;
      const all: number[] = [];
      for (let round = 0; round < (name === 'minute' ? 1 : rounds); round += 1) {
        all.push(await measure());
        say(`${name.padEnd(16)}${Math.round(all.at(-1) ?? 0)} ms`);
      }
      taken[name] = Math.round(median(all));
    }
    await connection.close();
    const { alone = NaN, behind = NaN, live = NaN, tenants = NaN, tenants_without = NaN } = taken;
    const ratios = {
      behind: rounded(behind / alone, 2),
      live: rounded(live / alone, 2),
      tenants: rounded(tenants / tenants_without, 2),
    };
    const settings = { messages, run_ms: run, rounds, prefetch: PREFETCH, ...machine() };
    console.log(JSON.stringify({ bench: 'tenants', settings, ms: taken, ratios }));
  } finally {
    await redisServer.stop();
    await rabbit.stop();
  }
}

runMain(main);

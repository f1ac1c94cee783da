import { setTimeout as pause } from 'node:timers/promises';

import { connect } from 'amqplib';

import type { RateLimits } from '../../src/llm/rateLimiter/rateLimits';
import type { ConsumeAsk } from './consumerHost';
import { fairness, figuresOf, type Figures } from './figures';
import type { Forked } from '../../test/support/process/forked';
import type { Scenario } from './scenario';
import type { StandInAnswer, StandInAsk } from './standInHost';

export type StandIn = Forked<StandInAsk, StandInAnswer>;
export type ConsumerProcess = Forked<ConsumeAsk, undefined>;

/** The resources that concurrently running scenarios share. */
export interface Processes {
  readonly brokerUrl: string;
  /** Used to create each scenario's rate limit. */
  readonly rateLimits: RateLimits;
  readonly consumers: readonly ConsumerProcess[];
}

/** Extra wait after the measurement period, in ms, so that its last requests reach the provider's log. */
const SLACK_MS = 500;

export async function runScenario(
  processes: Processes,
  scenario: Scenario,
  standIn: StandIn,
): Promise<Figures> {
  const { name, gate, lastsMs } = scenario;
  // A new rate limit normally starts with a warm-up delay, in case earlier requests went uncounted. Skip the delay,
  // because this scenario has sent no requests yet.
  if (gate)
    await processes.rateLimits.create(name, gate.limits, { ifThere: 'keep', skipWarmUp: true });
  const { url } = await standIn.ask('url');
  for (const consumer of processes.consumers) await consumer.ask({ scenario, url });
  const publishedAt = await publish(processes.brokerUrl, scenario);
  await pause(lastsMs + SLACK_MS);
  const { seen = [], halvedAt } = await standIn.ask('seen');
  if (scenario.tenants) return fairness(scenario.tenants, seen, publishedAt);
  return figuresOf(scenario, { seen, halvedAt });
}

/** Publishes the scenario's tasks. Returns the time at which RabbitMQ had confirmed all of them, as Unix time in ms. */
async function publish(url: string, { name, tasks, tenants }: Scenario): Promise<number> {
  const connection = await connect(url);
  const channel = await connection.createConfirmChannel();
  for (const { tenant, tasks: count, afterMs } of tenants ?? [
    { tenant: undefined, tasks, afterMs: 0 },
  ]) {
    await pause(afterMs);
    for (let index = 0; index < count; index += 1) {
      const task = tenant === undefined ? `${name}-${index}` : `${name}-${tenant}-${index}`;
      const body = JSON.stringify({ task_id: task, intent: 'call', tenant });
      channel.publish('', name, Buffer.from(body), { persistent: true, messageId: task });
    }
  }
  await channel.waitForConfirms();
  const publishedAt = Date.now();
  await connection.close();
  return publishedAt;
}

import { setTimeout as delay } from 'node:timers/promises';

import { fingerprint } from '../../../../src/base/domain/taskBody';
import { conversationSchema } from '../../../../src/base/domain/settings';
import { withRedisOf } from '../../../../src/base/redis/client';
import { DEAD, replayed } from '../../../support/engine/deadLetters';
import { dispatchAll } from '../../../support/engine/dispatchAll';
import { type FaultProxy, startFaultProxy } from '../../../support/network/faultProxy';
import { type Resources, startOwning } from '../../../support/process/owned';
import { connectPlainBroker } from '../../../support/clients/plainRabbitmq';
import { type RabbitMq, startRabbitMq } from '../../../support/servers/rabbitMq';
import { type Receiver, startReceiver } from '../../../support/mocks/receiver';
import { newWorld, settingsOf, type World } from '../../../support/engine/world';
import {
  keysWithoutExpiry,
  unanswered,
  undrained,
  unfinished,
  wrongCallbacks,
  wrongStatuses,
} from './endChecks';
import { Intake } from './intake';
import { Journal } from './journal';
import { journalViolations } from './journalChecks';
import { type Fault, hasFault, type Message, type Plan, QUEUE } from './plan';
import { startTriggerProcess, type TriggerProcess } from './triggerProcess';
import { INSTALLATION, Workflow } from './workflow';

export interface Outcome {
  readonly violations: readonly string[];
  readonly log: readonly string[];
}

/**
 * How long a scenario waits for its final state after the last activity, in ms. This is long enough for two slow cases:
 *
 * - A chat message has waited 45 s, and its backup copy takes another 51 s to be redelivered.
 * - A process is killed during a callback, and the callback is retried 30 s later.
 *
 * It is not long enough for the scheduler to republish a lost task, which takes five minutes. The scenario reports such
 * a task as stalled.
 */
const PATIENCE_MS = 110_000;
const POLL_MS = 1000;

interface Servers {
  readonly world: World;
  /** The proxy between the triggers and RabbitMQ. Senders and executions connect directly. */
  readonly proxy: FaultProxy;
  readonly receiver: Receiver;
  /** A dedicated RabbitMQ server, present only if the scenario restarts RabbitMQ. */
  readonly rabbit: RabbitMq | undefined;
}

/** Runs a scenario's steps on real servers, and checks the guarantees of conversations. */
export function runScenario(plan: Plan): Promise<Outcome> {
  return startOwning(async (resources) => {
    const scenario = new Scenario(plan, await startServers(plan, resources));
    resources.onStop(() => scenario.killTriggers());
    const outcome = await scenario.run();
    await resources.stop();
    return outcome;
  });
}

async function startServers(plan: Plan, { own, onStop }: Resources): Promise<Servers> {
  // Apply the RabbitMQ setting that docs/reference/operations/servers.md recommends. Without it, delayed messages
  // arrive three minutes late after a RabbitMQ restart.
  const settings = { dead_letter_worker_publisher_confirm_timeout: 5000 };
  const rabbit = hasFault(plan, 'restart_rabbitmq')
    ? await own(startRabbitMq({ settings }))
    : undefined;
  const vhost = rabbit && { url: await rabbit.newVhost(), giveBack: () => undefined };
  const world = await newWorld(undefined, vhost, rabbit?.node);
  onStop(() => world.end());
  const proxy = await own(startFaultProxy({ port: Number(new URL(world.vhostUrl).port) }));
  const receiver = await own(startReceiver((_call, count) => (count % 10 === 0 ? 503 : 200)));
  return { world, proxy, receiver, rabbit };
}

class Scenario {
  private readonly journal: Journal;
  private readonly workflow: Workflow;
  private readonly triggers: TriggerProcess[];
  /** The test fixture. Not readonly, because its AMQP client is replaced after a RabbitMQ restart. */
  private world: World;

  constructor(
    private readonly plan: Plan,
    private readonly servers: Servers,
  ) {
    this.world = servers.world;
    this.journal = new Journal(new Intake(plan));
    this.workflow = new Workflow(this.world, plan, this.journal);
    this.triggers = Array.from({ length: plan.triggers }, () => this.startTrigger());
  }

  async run(): Promise<Outcome> {
    const { plan, journal } = this;
    const { steps, ...settings } = plan;
    journal.note(JSON.stringify(settings));
    await Promise.all(this.triggers.map(({ ready }) => ready));
    for (const step of steps) {
      if (step.kind === 'fault') {
        await this.inject(step.fault, step.trigger);
      } else {
        await this.send(step.message, step.kind);
        await delay(step.pauseMs);
      }
    }
    const missing = await this.reachEnd();
    const violations = [
      ...journalViolations(journal),
      ...missing,
      ...(await keysWithoutExpiry(this.world)),
    ];
    return { violations: [...new Set(violations)], log: journal.log };
  }

  async killTriggers(): Promise<void> {
    await Promise.all(this.triggers.map((trigger) => trigger.kill()));
  }

  private startTrigger(): TriggerProcess {
    const { options, conversation, backlog, isQueueMode } = this.plan;
    const { world, proxy, receiver } = this.servers;
    const start = {
      settings: settingsOf({ topology: { queue: QUEUE }, ...options }),
      conversation: conversationSchema.parse(conversation),
      broker: { ...world.broker, hosts: [{ host: proxy.host, port: proxy.port }] },
      redis: world.redis,
      instance: INSTALLATION,
      ...backlog,
      isQueueMode,
      callbackUrl: receiver.url,
    };
    return startTriggerProcess(start, this.workflow, this.journal);
  }

  private async send(message: Message, kind: 'send' | 'repeat'): Promise<void> {
    const { world, journal } = this;
    const { id, tenant, chat, action, priority, isLarge, isKeyedByContent } = message;
    const data = {
      ...(chat !== undefined && { chat }),
      text: isKeyedByContent ? 'yes' : id,
      action,
      ...(isLarge && { attachment: 'x'.repeat(60_000) }),
    };
    const request = {
      to: { kind: 'queue', queue: QUEUE },
      intent: 'say',
      taskId: id,
      deduplicateBy: isKeyedByContent ? 'content' : 'task_id',
      tenant,
      priority,
      data,
      // Omit the callback URL once Redis has been emptied: Dispatch would reject it until the triggers register again.
      ...(journal.emptiedAt === Infinity && { callbackUrl: this.servers.receiver.url }),
    } as const;
    if (kind === 'send') {
      journal.sent.set(id, message);
      journal.intake.sending(message, isKeyedByContent ? fingerprint(request) : id);
    }
    journal.note(`${kind} ${JSON.stringify(message)}`);
    const [result] = await dispatchAll(world.broker, [request], withRedisOf(world.redis));
    if (!result?.ok) throw result?.error;
  }

  private async inject(fault: Fault, index: number): Promise<void> {
    const { world, journal, triggers, servers } = this;
    journal.note(`FAULT ${fault}`);
    switch (fault) {
      case 'kill':
        await triggers[index]?.kill();
        triggers[index] = this.startTrigger();
        // If the killed trigger was the only one, wait for its replacement. Without this wait, most of the remaining
        // steps would run with no consumer.
        if (triggers.length === 1) await triggers[index].ready;
        return;
      case 'republish':
        return triggers[index]?.republish();
      case 'cut':
        journal.intake.interrupted();
        return servers.proxy.cut();
      case 'empty_redis':
        journal.emptiedAt = journal.now();
        return await emptyRedis(world);
      case 'restart_rabbitmq': {
        const { rabbit } = servers;
        if (!rabbit) throw new Error('The shared RabbitMQ must not be restarted.');
        journal.intake.interrupted();
        await rabbit.restart();
        this.world = { ...world, plain: await connectPlainBroker(world.vhostUrl, rabbit.node) };
      }
    }
  }

  /** Waits until every message has ended, replays the dead letters, and waits again. Returns the unmet expectations. */
  private async reachEnd(): Promise<string[]> {
    const { world, journal } = this;
    const reports =
      journal.emptiedAt < Infinity
        ? []
        : [
            () => unfinished(journal),
            () => wrongCallbacks(this.servers.receiver, journal),
            () => wrongStatuses(world, journal),
          ];
    const beforeReplay = await this.eventually(reports);
    if (beforeReplay.length > 0) return beforeReplay;
    this.workflow.isReplaying = true;
    return await this.eventually([
      () => this.replayDeadLetters(),
      () => unanswered(journal),
      () => undrained(world),
      ...reports,
    ]);
  }

  /**
   * Replays all dead letters. After a Redis data loss, one task can have two dead letters. If the task is already done,
   * the second stays in the dead-letter queue.
   */
  private async replayDeadLetters(): Promise<string[]> {
    if ((await this.world.plain.depth(DEAD)).ready === 0) return [];
    const { replayed: count, problem } = await replayed(this.world, {});
    if (count > 0) this.journal.note(`replayed ${count} dead letters`);
    return problem === null ? [] : [`a dead letter cannot be replayed: ${problem}`];
  }

  /**
   * Polls until all checks pass. After `PATIENCE_MS` without activity, returns the findings of the first failing check.
   */
  private async eventually(checks: readonly (() => string[] | Promise<string[]>)[]) {
    for (;;) {
      let missing: string[] = [];
      for (const check of checks) if (missing.length === 0) missing = await check();
      if (missing.length === 0 || this.journal.idleMs > PATIENCE_MS) return missing;
      await delay(POLL_MS);
    }
  }
}

/**
 * Deletes this test's Redis keys. FLUSHALL is not an option, because the server is shared. Unlike `clear()`, this
 * deletes the keys of each hash tag atomically, so that the engine's scripts never see a partial state.
 */
async function emptyRedis({ keys }: World): Promise<void> {
  const tags = new Set((await keys.keys()).flatMap((key) => /^.*?\{.*?\}/.exec(key) ?? []));
  const script = `for _, key in ipairs(redis.call('KEYS', KEYS[1] .. '*')) do redis.call('DEL', key) end`;
  const untagged = (await keys.keys()).filter((key) => !key.includes('{'));
  await Promise.all([
    ...[...tags].map((tag) => keys.client.eval(script, 1, tag)),
    ...untagged.map((key) => keys.client.del(key)),
  ]);
}

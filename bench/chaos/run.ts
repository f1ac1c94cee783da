import { rounded } from '../shared/benchmark';
import { awaitingRetry, checkCallbacks } from './callbacks';
import { checkConversations } from './conversations';
import { faultOf, partsOf, type FaultName, type Spans } from './faults';
import {
  messageOf,
  planTask,
  WORKFLOWS,
  type PlannedTask,
  type TriggerKind,
  type WorkflowName,
} from './plan';
import type { Seen } from './recorder';
import { findRemaining } from './remaining';
import { findRepeats, leasedAt, type FaultTime } from './repeats';
import { report } from './report';
import { Senders } from './senders';
import { checkTenants } from './tenants';
import { startWorkflows, type Workflows } from './workflows';
import { startChaosWorld, type ChaosWorld } from './world';

/*
 * Drives a chaos test. For each fault it publishes tasks, waits until they are running, injects the fault, publishes
 * more tasks and waits for processing to resume. At the end it checks the request log, the queues and Redis against
 * each task's expected outcome. No task may be lost or left unfinished, and work may be repeated only because of a
 * fault (see `repeats.ts`).
 */

interface ChaosOptions {
  readonly tasks: number;
  readonly faults: readonly FaultName[];
  readonly spans: Spans;
  readonly trigger: TriggerKind;
  /** Number of tenants with a backlog, 1 by default. Tenant tasks and chat messages are sent in addition to `tasks`. */
  readonly backlogs?: number;
  /** Logs a progress message. */
  say(text: string): void;
}

/** In large runs, the share of tasks that goes to the batch workflow, because it is the fastest. */
const BATCH_SHARE = 0.8;
/** A chaos test with at most this many tasks splits them evenly between the workflows. */
const FEW = 2000;
/** Maximum number of unconfirmed messages while publishing. */
const WINDOW = 1000;
/** How long to wait for processing to resume after a fault. n8n's built-in trigger may never resume. */
const RESUME_LIMIT_MS = { own: 240_000, builtin: 60_000 } as const;

export async function runChaos(options: ChaosOptions): Promise<ReturnType<typeof report>> {
  const world = await startChaosWorld();
  try {
    const chaos = new Chaos(options, world, await startWorkflows(world, options.trigger));
    for (const [index, fault] of options.faults.entries()) await chaos.pass(fault, index);
    return await chaos.end();
  } finally {
    await world.stop();
  }
}

class Chaos {
  private readonly planned: PlannedTask[] = [];
  private readonly faults: FaultTime[] = [];
  private readonly resumeS: Record<string, number | null> = {};
  private readonly began = Date.now();
  /** Tasks whose duplicate message has not been sent yet. */
  private unsent: PlannedTask[] = [];
  /**
   * Sends the tenant tasks and chat messages. Undefined when testing n8n's built-in RabbitMQ Trigger, which supports
   * neither.
   */
  private readonly senders: Senders | undefined;

  constructor(
    private readonly options: ChaosOptions,
    private readonly world: ChaosWorld,
    private readonly workflows: Workflows,
  ) {
    const { trigger, tasks, faults, backlogs = 1 } = options;
    const chats = Math.max(4, Math.round(tasks / faults.length / 20));
    if (trigger === 'own') this.senders = new Senders(world, { backlogs, chats });
  }

  /**
   * Injects one fault under load. Each fault gets a share of the tasks: two thirds are published before the fault, and
   * the rest afterwards.
   */
  async pass(fault: FaultName, index: number): Promise<void> {
    const { tasks, faults, spans } = this.options;
    const upTo = (passes: number) => Math.floor((tasks * passes) / faults.length);
    const count = upTo(index + 1) - upTo(index);
    const before = Math.ceil((count * 2) / 3);
    const since = Date.now();
    await this.senders?.refillBacklogs();
    await this.senders?.sendRound();
    await this.publish(before);
    await this.flowing(({ at }) => at >= since);
    // Send more chat messages, so that some are still being debounced in Redis when the fault starts.
    await this.senders?.sendRound();
    this.say(`${fault} begins`);
    await Promise.all(
      partsOf(fault).map(async (part) => {
        const { mayRepeat, cause } = faultOf(part);
        const erasedRetries = mayRepeat === 'forgotten' ? await awaitingRetry(this.world) : [];
        const time = { fault, mayRepeat, from: Date.now(), until: Infinity, erasedRetries };
        this.faults.push(time);
        await cause(this.world, this.workflows, spans);
        time.until = Date.now();
      }),
    );
    const ended = Date.now();
    await this.publish(count - before);
    const sending = this.senders?.sendRound();
    const resuming = this.flowing(
      ({ fence, at }) => (fence === 0 ? at : leasedAt(fence)) > ended,
    ).then((flows) => (flows ? rounded((Date.now() - ended) / 1000) : null));
    const [seconds] = await Promise.all([resuming, sending]);
    this.resumeS[fault] = seconds;
    const again =
      seconds === null ? 'not working again' : `working again ${seconds} s after its end`;
    this.say(`${fault}: ${again}; ${this.world.recorder.effects.size} effects so far`);
    await this.senders?.measureQueues();
  }

  async end(): Promise<ReturnType<typeof report>> {
    const { options, planned, resumeS, world, senders, faults } = this;
    await this.send(this.unsent.splice(0), 'second');
    this.say('waiting for the rest');
    const all = [...planned, ...(senders?.tasks ?? [])];
    const remaining = await findRemaining(world, this.workflows, all, options.trigger);
    const { broker, redisServer, recorder } = world;
    const versions = { rabbitmq: broker.version, redis: await redisServer.version() };
    const { seen } = recorder;
    const repeats = findRepeats(seen, faults);
    const evidence = { tasks: senders?.tasks ?? [], seen, faults, repeats, dead: remaining.dead };
    const features = senders && {
      tenants: checkTenants(evidence, senders.queues),
      conversations: checkConversations(evidence),
      callbacks: await checkCallbacks(evidence, world),
    };
    const seconds = Math.round((Date.now() - this.began) / 1000);
    const facts = { options, versions, seconds, planned, seen, repeats, remaining, resumeS };
    return report({ ...facts, features });
  }

  /** Waits until every workflow has made an LLM request that matches `fits`. Returns false on timeout. */
  private async flowing(fits: (one: Seen) => boolean): Promise<boolean> {
    const runOf = (name: WorkflowName) => (one: Seen) =>
      one.what === 'llm' && one.task.startsWith(`${name}-`) && fits(one);
    const limit = RESUME_LIMIT_MS[this.options.trigger];
    const { recorder } = this.world;
    const all = this.workflows.names.map((name) => recorder.first(runOf(name), limit));
    return await Promise.all(all).then(
      () => true,
      () => false,
    );
  }

  /**
   * Publishes `count` new tasks. Some are published twice, to test deduplication: half of the duplicates are sent
   * immediately, and the rest during the next call.
   */
  private async publish(count: number): Promise<void> {
    const fresh = this.plan(count);
    this.world.recorder.expect(fresh);
    await this.send(fresh, 'first');
    const twice = fresh.filter(({ isSentTwice }) => isSentTwice);
    const now = twice.filter((_, index) => index % 2 === 0);
    await this.send([...this.unsent, ...now], 'second');
    this.unsent = twice.filter((_, index) => index % 2 === 1);
  }

  private plan(count: number): PlannedTask[] {
    const names = WORKFLOWS.filter((name) => this.workflows.names.includes(name));
    const one = Math.floor(count * (this.options.tasks > FEW ? (1 - BATCH_SHARE) / 2 : 1 / 3));
    const fresh = names.flatMap((name, index) => {
      const length = index === names.length - 1 ? count - one * index : one;
      const first = this.planned.filter(({ workflow }) => workflow === name).length;
      return Array.from({ length }, (_, nth) => planTask(name, first + nth));
    });
    this.planned.push(...fresh);
    return fresh;
  }

  private async send(tasks: readonly PlannedTask[], which: 'first' | 'second'): Promise<void> {
    await this.world.withBroker(async (plain) => {
      for (let from = 0; from < tasks.length; from += WINDOW) {
        const sending = tasks.slice(from, from + WINDOW).map((task) => {
          const messageId = `${task.id}-${which}`;
          return plain.publish(task.workflow, messageOf(task), { messageId });
        });
        await Promise.all(sending);
      }
    });
  }

  private say(text: string): void {
    this.options.say(`${Math.round((Date.now() - this.began) / 1000)} s: ${text}`);
  }
}

import { ValidationError } from '../../../../../src/base/core/errors';
import { groupSchema, serializeMembership } from '../../../../../src/base/domain/groups';
import { HEADER } from '../../../../../src/base/domain/names';
import {
  brokerSchema,
  consumerSchema,
  conversationSchema,
  dispatchSchema,
  redisSchema,
} from '../../../../../src/base/domain/settings';
import { readChild, register } from '../../../../../src/engine/groups/children';
import { fingerprint } from '../../../../../src/base/domain/taskBody';
import { getTask } from '../../../../../src';
import { reportOutcome } from '../../../../../src/engine/tasks/outcomes/reportOutcome';
import type { RedisClient } from '../../../../../src/base/redis/client';
import { splitAmqp } from '../../../../support/network/amqpPieces';
import { splitResp } from '../../../../support/network/respPieces';
import { startTapProxy, type TapProxy } from '../../../../support/network/tapProxy';
import { TestHost, type RunningConsumer, type World } from '../../../../support/engine/world';
import { endOf, type CrashCase } from './cases';
import { CrashPoint, SCRIPT_NAMES } from './crashPoint';
import type { KillableProcess } from './killableProcess';

const LEASE_MS = 1000;
/** Over a hundred successors run until the end of the file, and several of their jobs poll three times per lease. */
const SUCCESSOR_LEASE_MS = 6000;
export const DEAD_QUEUE = 'dead_lettered';
/** The queue that receives the join tasks of all groups. */
export const PARENTS = 'parents of the killed';

/** A task whose consumer is killed after a given number of steps. Each task has its own queue. */
export class CrashedTask {
  /** The queue name, which doubles as the task ID, idempotency key and group ID. */
  readonly queue: string;
  readonly point: CrashPoint;
  /** The consumer that takes over after the crash. */
  successor: RunningConsumer | undefined;
  private readonly taps: TapProxy[] = [];
  private reporting: Promise<unknown> | undefined;
  private groupNonce = '';

  constructor(
    readonly given: CrashCase,
    readonly steps: number,
    private readonly world: World,
    private readonly redis: RedisClient,
  ) {
    this.queue = `${given.name} ${steps}`;
    this.point = new CrashPoint(steps, given.steps.length, (step) => {
      if (step === 'ack') void this.report();
    });
  }

  /** Starts a consumer in `killable`, publishes the task, and waits until the crash point is reached. */
  async runUntilCrash(killable: KillableProcess): Promise<void> {
    const { given, queue } = this;
    if (given.isChild) await this.registerGroup();
    if (given.leaseHolder === 'crashed') await this.leaveExpiredLease();
    if (given.leaseHolder === 'running') {
      // Start an extra consumer that runs the task and holds its lease. Its prefetch is 1, so that a second copy of the
      // message goes to the consumer under test.
      const settings = this.settingsOf({ ...given.settings, prefetch: 1 });
      const { broker, redis } = this.world;
      await killable.start({ id: `${queue} holder`, hangs: true, settings, broker, redis });
      await this.publish();
      await killable.running(`${queue} holder`);
    }
    if (given.outcome?.while === 'running') {
      killable.running(queue).then(
        () => this.report(),
        // The process was killed before the run began.
        () => undefined,
      );
    }
    await killable.start(await this.tapped());
    await this.publish();
    await this.point.reached;
    await this.reporting;
  }

  /** Ends the connections of the killed process. */
  cut(): void {
    for (const tap of this.taps) tap.stop();
  }

  /** Starts a replacement consumer and waits until the task reaches its expected final state. */
  async takeOver(): Promise<void> {
    const { queue, world, given } = this;
    const { holdMs: _short, ...settings } = this.optionsOf({
      ...given.settings,
      ...given.nextSettings,
      leaseMs: SUCCESSOR_LEASE_MS,
    });
    const host = new TestHost(([item]) => item && endOf(item));
    const connect = 'retry_forever';
    this.successor = await world.consume({ queue, ...settings }, host, { connect });
    for (let settled = 1; !(await this.hasEnded()); settled += 1) {
      await this.report();
      // If the outcome is reported during an execution, waiting here would hang. The delivery is only acked when that
      // execution ends, which happens after this loop.
      if (given.outcome?.while !== 'running') await this.successor.settled(settled);
    }
    for (const run of host.runs) run.end({ kind: 'succeeded' });
  }

  async hash(): Promise<Record<string, string>> {
    const { queue, redis } = this;
    const { conversation } = await getTask(redis, { queueId: queue, key: queue });
    return await this.world.keys.hash(redis.keys.task(queue, conversation?.run ?? queue));
  }

  private async hasEnded(): Promise<boolean> {
    if (this.given.state === 'no task') return true;
    const { state, published } = await this.hash();
    return state === this.given.state && (state !== 'dead_lettered' || published === '1');
  }

  /**
   * Simulates a node that reports `given.outcome`. Does nothing if the task already has an outcome, or is not in the
   * state `given.outcome.while`.
   */
  private async report(): Promise<void> {
    const { queue, given } = this;
    const { state, fence, fingerprint: hash = '', outcome: reported } = await this.hash();
    if (!given.outcome || state !== given.outcome.while || reported) return;
    const task = { queueId: queue, key: queue, fence: Number(fence) };
    const token = { test: false, ...task, fingerprint: hash.slice(0, 16) } as const;
    this.reporting = reportOutcome(this.redis, token, given.outcome).catch((error: unknown) => {
      // Ignore a `ValidationError`: it means that another consumer has just taken over the task. A later call to this
      // method reports the outcome for that consumer's run.
      if (!(error instanceof ValidationError)) throw error;
    });
    await this.reporting;
  }

  private async publish(): Promise<void> {
    const { given, queue, world } = this;
    const messageId = `${queue} m`;
    if (typeof given.body === 'string') {
      return await world.plain.publish(queue, given.body, { messageId });
    }
    const task = { ...given.body, task_id: queue };
    if (!given.isChild) return await world.plain.publish(queue, task, { messageId });
    const place = { group: queue, nonce: this.groupNonce, index: 0, depth: 1 };
    const headers = { [HEADER.child]: serializeMembership(place) };
    await world.publishSigned(queue, task, headers, messageId);
  }

  /** Registers a group with one child, whose message the test publishes itself. */
  private async registerGroup(): Promise<void> {
    const { queue } = this;
    const request = { to: { kind: 'queue', queue }, intent: 'succeed' } as const;
    const child = readChild(0, request, queue, dispatchSchema.parse({}));
    await register(this.redis, {
      group: queue,
      queueId: PARENTS,
      settings: groupSchema.parse({}),
      join: { intent: 'join' },
      children: [child],
      message: (_child, nonce) => {
        this.groupNonce = nonce;
        const target = { exchange: '', routingKey: queue, messageId: queue };
        return Promise.resolve({ ...target, body: child.body, properties: {}, headers: {} });
      },
    });
  }

  /** Writes a task record with an expired lease, as left by a process that crashed long ago. */
  private async leaveExpiredLease(): Promise<void> {
    const { given, queue } = this;
    if (typeof given.body === 'string') return;
    await this.world.keys.client.hset(this.redis.keys.task(queue, queue), {
      state: 'running',
      fingerprint: fingerprint(given.body),
      first_seen: Date.now(),
      owner: 'gone',
      fence: 1,
      lease_until: 1,
      id: `${queue} m`,
      attempts: 0,
      snoozes: 0,
      crashes: 0,
    });
  }

  /** Returns start options for a consumer that connects through proxies, which block its traffic at the crash point. */
  private async tapped() {
    const { broker, redis } = this.world;
    const { mayPass } = this.point;
    const { conversation } = this.given.settings ?? {};
    const mayPassBroker = (step?: string) => mayPass(this.given.countsScripts ? undefined : step);
    const amqp = await startTapProxy(broker.hosts[0]?.port ?? 0, splitAmqp, mayPassBroker);
    const redisPort = redis.kind === 'standalone' ? redis.port : 0;
    const resp = await startTapProxy(redisPort, () => splitResp(SCRIPT_NAMES), mayPass);
    this.taps.push(amqp, resp);
    return {
      id: this.queue,
      hangs: false,
      settings: this.settingsOf(this.given.settings),
      conversation: conversation && conversationSchema.parse(conversation),
      broker: brokerSchema.parse({ ...broker, hosts: [{ host: '127.0.0.1', port: amqp.port }] }),
      redis: redisSchema.parse({ ...redis, port: resp.port }),
    };
  }

  private settingsOf(options: CrashCase['settings']) {
    return consumerSchema.parse(this.optionsOf(options));
  }

  private optionsOf(options: CrashCase['settings'] = {}) {
    const topology = { queue: this.queue, deadQueue: DEAD_QUEUE };
    return { topology, queueId: this.queue, leaseMs: LEASE_MS, ...options };
  }
}

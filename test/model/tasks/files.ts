import { randomUUID } from 'node:crypto';

import type { DeliveryItem } from '../../../src/base/domain/host';
import { HEADER } from '../../../src/base/domain/names';
import type { RunEnd } from '../../../src/base/domain/outcome';
import { fingerprint, writeTaskBody } from '../../../src/base/domain/taskBody';
import { claimId, claimsIn, newClaim } from '../../../src/base/messages/claims';
import { getOrInsert } from '../../../src/base/core/maps';
import type { RealRedis } from '../shared/redis';
import type { SimulatedProcess } from '../shared/simulatedProcess';
import { bodyOf, type SimulatedTask, Simulation } from './simulation';

const QUEUED_MS = 3_600_000;

interface Sent {
  readonly claim: string;
  readonly task: SimulatedTask;
  /** Whether a run has started with this payload. */
  hasRun?: boolean;
}

/**
 * Gives every message a payload of files, as a sender does: a new one for each message ID.
 *
 * 1. A payload of a run or of a dead letter is released only once its task has been done or canceled.
 * 2. In the end, every payload is released, unless a dead letter needs it or its message is lost or forgotten. If another
 *    message has taken over its task after a crash, a payload may be left to its TTL.
 */
export class FileSimulation extends Simulation {
  private readonly sent = new Map<string, Sent>();
  private hasForgotten = false;

  constructor(private readonly server: RealRedis) {
    super(server);
    const { run } = Object.getPrototypeOf(server.client) as RealRedis['client'];
    jest.spyOn(server.client, 'run').mockImplementation(async (script, keys, args) => {
      const fault = script.name === 'releaseFiles' && this.faultOfRelease(String(keys[0]));
      const reply = await run.call(server.client, script, keys, args);
      if (fault && reply !== '') this.invariants.violations.push(fault);
      return reply;
    });
  }

  override publish(task: SimulatedTask, given: string): void {
    const messageId = given || randomUUID();
    const { claim } = getOrInsert(this.sent, messageId, () => ({ claim: this.store(), task }));
    this.published.push(task);
    const files = { claims: [claim], count: 1, bytes: 1, sha256: '' };
    this.broker.ready.push({
      body: Buffer.from(writeTaskBody({ ...bodyOf(task), agent_swarm_files: files })),
      headers: { [HEADER.claims]: claim, [HEADER.fingerprint]: fingerprint(bodyOf(task)) },
      properties: {},
      messageId,
      redelivered: false,
    });
  }

  override forgetPastMessages(key: string): Promise<void> {
    this.hasForgotten = true;
    return super.forgetPastMessages(key);
  }

  async findUnreleased(): Promise<string[]> {
    if (this.broker.hasLostMessages || this.hasForgotten) return [];
    const payloads = await Promise.all(
      [...this.sent].map(async ([id, { claim, task }]) => {
        const { users, ...more } = await this.server.plain.client.hgetall(this.keyOf(claim));
        const taken = Object.keys(more).some((field) => field.startsWith('taken:'));
        const isDead = this.isInDeadLetter(claim);
        return { id, key: task.key, isUsed: isDead || taken, isLeft: users !== '0' && !isDead };
      }),
    );
    const wasTakenOver = (one: (typeof payloads)[number]) =>
      one.isUsed &&
      payloads.some((other) => other !== one && other.key === one.key && other.isUsed);
    return payloads
      .filter((one) => one.isLeft && !wasTakenOver(one))
      .map(({ id }) => `the files of ${id} are never released`);
  }

  protected override startRun(
    process: SimulatedProcess,
    items: readonly DeliveryItem[],
  ): Promise<RunEnd> {
    const [claim] = items[0]?.agent_swarm_files?.claims ?? [];
    const sent = [...this.sent.values()].find((one) => one.claim === claim);
    if (sent) sent.hasRun = true;
    else this.invariants.violations.push('a run has started without its files');
    return super.startRun(process, items);
  }

  private isInDeadLetter = (claim: string): boolean =>
    this.broker.deadLetters.some(({ headers }) => claimsIn(headers).includes(claim));

  private keyOf = (claim: string): string => this.server.client.keys.claim(claimId(claim));

  /** Uses the simulation's own connection, so that no later command can overtake these. */
  private store(): string {
    const claim = newClaim();
    const [key, { client }] = [this.keyOf(claim), this.server.client];
    // Simulated time can make the client give up on a reply, but Redis still runs the commands.
    void Promise.allSettled([
      client.hset(key, { files: '[]', installation: 'model', users: 1 }),
      client.pexpire(key, QUEUED_MS),
    ]);
    return claim;
  }

  private faultOfRelease(key: string): string | undefined {
    const sent = [...this.sent.values()].find(({ claim }) => this.keyOf(claim) === key);
    if (!sent || !(sent.hasRun || this.isInDeadLetter(sent.claim))) return undefined;
    const { done, canceled } = this.invariants;
    const record = this.server.client.keys.task(this.queueId, sent.task.key);
    const isDone = done.has(`${record} ${fingerprint(bodyOf(sent.task)).slice(0, 16)}`);
    if (isDone || canceled.has(record)) return undefined;
    return `the files of an unfinished task were released: ${JSON.stringify(sent)}`;
  }
}

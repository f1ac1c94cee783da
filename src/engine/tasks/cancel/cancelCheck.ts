import { randomUUID } from 'node:crypto';

import type { Job } from '../../../base/core/jobs';
import type { CancelVerdict } from '../../../base/domain/cancel';
import { HEADER } from '../../../base/domain/names';
import type { Task } from '../../../base/domain/task';
import { sendTimeOf } from '../../../base/messages/sendTime';
import { Batcher } from '../../../base/redis/batcher';
import type { RedisClient } from '../../../base/redis/client';
import { concerns, isSentBefore, type NamedCancellation, namesOf } from './rule';
import { claimCancellation, readCancellations } from './store';

/** The poll interval, in case a notification is lost. */
const POLL_MS = 2000;

/** Applies a queue's cancellations to the deliveries of one trigger. */
export class CancelCheck {
  /**
   * Whether the queue is known to have cancellations. While it has none, deliveries skip the check, and
   * `acquireLease.lua` reports the first one.
   */
  isNeeded = false;
  private readonly id = randomUUID();
  /** A delivery stays covered even if Redis loses its data, because it may have skipped its limits. */
  private readonly covered = new WeakMap<Task, CancelVerdict>();
  private readonly batcher = new Batcher<Task, CancelVerdict | undefined>((all) => this.read(all));

  /** @param undatedMs how long a cancellation waits for an undated message */
  constructor(
    private readonly redis: RedisClient,
    private readonly queueId: string,
    private readonly undatedMs: number,
  ) {}

  /** @param review checks the deliveries that the trigger holds. It is called after each new cancellation */
  job(review: () => Promise<unknown>): Job {
    const { redis, queueId } = this;
    let reviewed: string | null = null;
    return {
      everyMs: POLL_MS,
      isQuiet: true,
      subscribe: ({ request }) =>
        redis.listen(redis.keys.cancellations(queueId).cancellations, request),
      run: async () => {
        const { revision } = await readCancellations(redis, queueId, []);
        this.isNeeded = revision !== null;
        if (this.isNeeded && revision !== reviewed) await review();
        reviewed = revision;
      },
    };
  }

  /** Like `read`, in one Redis call with the other tasks of this turn of the event loop. */
  async readBatched(task: Task): Promise<CancelVerdict | undefined> {
    return this.knownVerdictOf(task) ?? (await this.batcher.call(task));
  }

  knownVerdictOf(task: Task): CancelVerdict | undefined {
    return this.covered.get(task);
  }

  async read(tasks: readonly Task[]): Promise<(CancelVerdict | undefined)[]> {
    const { found } = await readCancellations(this.redis, this.queueId, tasks.map(namesOf));
    const verdicts: (CancelVerdict | undefined)[] = [];
    // One task at a time, so that the earlier of two undated messages makes its claim first.
    for (const [at, task] of tasks.entries()) {
      const own = found[at]?.filter(({ cancellation }) => concerns(cancellation, task)) ?? [];
      const verdict = own.length > 0 ? await this.judge(task, own) : undefined;
      if (verdict?.covers) this.covered.set(task, verdict);
      verdicts.push(this.knownVerdictOf(task) ?? verdict);
    }
    return verdicts;
  }

  private async judge(task: Task, all: readonly NamedCancellation[]): Promise<CancelVerdict> {
    const sent = sendTimeOf(task);
    const covering: NamedCancellation[] = [];
    for (const one of all) {
      const isBefore = isSentBefore(sent, one);
      const mayBeBefore =
        sent.precision === 'arrival' && sent.at <= one.cancellation.at + this.undatedMs;
      // A dated message claims too, so that a cancellation that has found its task spares the next undated message.
      const isClaimant = (isBefore || mayBeBefore) && (await this.claims(task, one));
      if (isBefore || isClaimant) covering.push(one);
    }
    const covers = covering.length > 0;
    const { name, cancellation } = (covers ? covering : all).reduce((latest, one) =>
      one.cancellation.at > latest.cancellation.at ? one : latest,
    );
    const { at, by, allowsResend } = cancellation;
    return { at, by, allowsResend, covers, isAll: name.kind === 'queue' };
  }

  private async claims(task: Task, { cancellation }: NamedCancellation): Promise<boolean> {
    const { tag, headers } = task.delivery;
    const message = `${task.fingerprint.slice(0, 16)} ${task.firstSeen} `;
    const own = `${message}${this.id}:${tag.epoch}.${tag.number}`;
    let { claimant } = cancellation;
    if (claimant === '')
      claimant = await claimCancellation(
        this.redis,
        this.queueId,
        cancellation,
        namesOf(task),
        own,
      );
    // A message may have moved to an overflow queue after its claim. It then carries the time of its first arrival.
    return claimant === own || (HEADER.queue in headers && claimant?.startsWith(message) === true);
  }
}

import { ClosedError } from '../../../base/core/errors';
import { currentTime, DAY_MS } from '../../../base/core/time';
import { type Delivery, type Rank, wasReturned } from '../../../base/domain/message';
import type { Task, Whereabouts } from '../../../base/domain/task';
import { rankStampIn, queuedAtOf, withRankStamp } from '../../../base/messages/rank';
import { Batcher, batchWithFallback } from '../../../base/redis/batcher';
import type { RedisClient, WaitForRedis } from '../../../base/redis/client';
import { reserveMemory } from '../../../base/redis/memory';
import { luaScript } from '../../../base/redis/script';
import { lua } from '../../../base/redis/scriptTypes';

/*
 * Keeps the place of a task that a trigger republishes before it has started: to a lane queue, or through the delay
 * queues to the back of the task queue. Redis records the task's rank first, and `acquireLease.lua` starts no later
 * task with the same key until this one has come back. The order of a key thus depends on no path that its messages
 * take.
 *
 * A message may never come back, for example after a purge. No timeout can detect that, because a queue may be days
 * long. Instead, a task is forgotten once its queue has been read past the place where it should have been.
 */

/** The `lane` of a task that returns through the task queue. */
export const TASK_QUEUE = '';

const TTL_MS = 7 * DAY_MS;
/** The approximate size of a set with one task. */
const BYTES_PER_TASK = 250;
/** A publish that takes longer than this is recorded again, with the time at which it ended. */
const SLOW_MS = 2000;
/** How much later than recorded a message may enter a lane queue. */
const LANE_MARGIN_MS = 10_000;
/** The same for the task queue. After a fault, RabbitMQ can hold up a delayed message for three minutes. */
const QUEUE_MARGIN_MS = 200_000;

export interface Move {
  readonly task: Task;
  readonly rank: Rank;
  readonly lane: string;
  readonly delayMs: number;
  readonly signal: AbortSignal;
}

interface Write extends Move {
  /** Whether to only update an existing record, because the task may have come back and started in the meantime. */
  readonly isCorrection: boolean;
}

export class SetAside {
  /** For each lane queue of this session, the time before which all messages have been read (Unix time in ms). */
  private readonly readUpTo = new Map<string, number>();
  private readonly moves = new Set<Move>();
  private readonly batcher = new Batcher<Write, boolean>((all) => this.writeInTurn(all));
  private lastBatch: Promise<unknown> = Promise.resolve();
  private lastWrite: Promise<unknown> = Promise.resolve();

  constructor(
    private readonly redis: RedisClient,
    private readonly queueId: string,
    private readonly waitForRedis: WaitForRedis,
  ) {}

  /**
   * Records a move, and then calls `publish` with the task to republish. Moves are published in the order of the calls.
   *
   * @throws ClosedError if the signal aborts before the move is recorded
   */
  async move<T>(move: Move, publish: (task: Task) => Promise<T>): Promise<T> {
    const { task, rank, lane, delayMs } = move;
    const startedAt = performance.now();
    this.moves.add(move);
    try {
      this.lastWrite = this.batcher.call({ ...move, isCorrection: false });
      if (!(await this.lastWrite)) throw new ClosedError('closed');
      const movedAt = currentTime();
      const queuedAt = lane === TASK_QUEUE ? movedAt + delayMs : queuedAtOf(task);
      const result = await publish(withRankStamp(task, { rank, queuedAt, movedAt }));
      if (performance.now() - startedAt > SLOW_MS)
        await this.batcher.call({ ...move, isCorrection: true });
      return result;
    } finally {
      this.moves.delete(move);
    }
  }

  /** Resolves when the moves so far are recorded. */
  async recorded(): Promise<void> {
    await this.lastWrite.catch(() => undefined);
  }

  /** Announces that a lane queue is read from its start, until the signal aborts. */
  reads(lane: string, signal: AbortSignal): void {
    if (signal.aborted) return;
    this.readUpTo.set(lane, 0);
    signal.addEventListener('abort', () => this.readUpTo.delete(lane), { once: true });
  }

  /**
   * Notes how far a lane queue has been read. Call this only when the scheduler knows of all earlier messages.
   *
   * @param delivery undefined if the queue was empty
   * @param askedAt when the read began, as Unix time in ms
   */
  hasRead(lane: string, delivery: Delivery | undefined, askedAt: number): void {
    if (!this.readUpTo.has(lane)) return;
    // Redeliveries come in any order.
    const time = delivery ? !wasReturned(delivery) && rankStampIn(delivery)?.movedAt : askedAt;
    this.readUpTo.set(lane, time || 0);
  }

  /**
   * Forgets the earlier tasks that hold up `task`, if their messages are gone. None of them may be in this process.
   *
   * @returns whether they were gone
   */
  async forgetIfGone(task: Task, rank: Rank, { lane, dueAt }: Whereabouts): Promise<boolean> {
    const { redis, queueId } = this;
    const read = this.readUpTo.get(lane);
    // The messages for a lane queue that does not exist go to the task queue.
    const before = read === undefined ? queuedAtOf(task) - QUEUE_MARGIN_MS : read - LANE_MARGIN_MS;
    if (dueAt >= before || [...this.moves].some((move) => move.task.key === task.key)) return false;
    await forgetScript.run(
      redis,
      { set: redis.keys.setAside(queueId, task.key) },
      { rank, lane, before },
    );
    return true;
  }

  /** A batch waits for the one before it, so that no task is published while an earlier task is unrecorded. */
  private writeInTurn(all: readonly Write[]): Promise<boolean[]> {
    const write = () => this.waitForRedis(() => this.write(all));
    const batch = this.lastBatch.then(write, write);
    this.lastBatch = batch;
    return batch;
  }

  /** @returns for each move, whether it may go ahead */
  private async write(all: readonly Write[]): Promise<boolean[]> {
    const { redis, queueId } = this;
    const isWanted = all.map(({ signal }) => !signal.aborted);
    const wanted = all.filter((_move, at) => isWanted[at]);
    if (wanted.length === 0) return isWanted;
    // Record no new tasks while Redis is nearly full, because a full Redis would let no task start. Their order then
    // depends on RabbitMQ alone.
    const { kind } = await reserveMemory(redis, wanted.length * BYTES_PER_TASK);
    await batchWithFallback(wanted, async (some) => {
      const sets = some.map(({ task }) => redis.keys.setAside(queueId, task.key));
      const moves = some.map(({ rank, lane, delayMs, isCorrection }) => ({
        rank,
        lane,
        dueAt: Math.round(currentTime() + delayMs),
        isCorrection: isCorrection || kind === 'full',
      }));
      await setAsideScript.run(redis, { sets }, { ttlMs: TTL_MS, moves });
    });
    return isWanted;
  }
}

const setAsideScript = luaScript(__dirname, 'setAside', {
  keys: { sets: lua.list(lua.key) },
  args: {
    ttlMs: lua.numeral,
    moves: lua.list({ rank: lua.text, dueAt: lua.numeral, lane: lua.text, isCorrection: lua.flag }),
  },
  each: true,
});

const forgetScript = luaScript(__dirname, 'forgetSetAside', {
  keys: { set: lua.key },
  args: { rank: lua.text, lane: lua.text, before: lua.number },
});

import { UnavailableError } from '../../../src/base/core/errors';
import type { Delivery, Publisher } from '../../../src/base/domain/message';
import { HEADER } from '../../../src/base/domain/names';
import { readGroupRecord } from '../../../src/base/redis/groupRecord';
import { readTask } from '../../../src/base/redis/taskRecord';
import { deadChildOf } from '../../../src/engine/deadLetters/deadChild';
import { readDeadLetter } from '../../../src/engine/deadLetters/deadLetter';
import { getChildren } from '../../../src/engine/groups/get';
import { abandonReplay, type DeadChild, replayChild } from '../../../src/engine/groups/reopen';
import type { Message } from '../shared/simulatedBroker';
import { settled, type SimulatedProcess } from '../shared/simulatedProcess';
import { publishers } from '../shared/simulatedPublishers';
import type { Simulation } from '../tasks/simulation';

interface Replay extends DeadChild {
  readonly key: string;
  readonly message: Message;
  readonly process: SimulatedProcess;
  isOver: boolean;
  /** The replay has reported that the group waits for the result. */
  isAwaited: boolean;
}

/**
 * Replays and discards the dead letters of children. A replay advances one server call at a time, in a process that
 * can crash.
 */
export class Replays {
  readonly all: Replay[] = [];
  /** The deadline of each group when it was first seen, and its counts when it closed. */
  private readonly fixed = new Map<string, object>();

  constructor(private readonly swarm: Simulation) {}

  /** The dead letters of children, except those that a running replay holds unacked. */
  get deadLetters(): Message[] {
    const held = this.all.filter(({ isOver, process }) => !isOver && process.isAlive);
    return this.swarm.broker.deadLetters.filter(
      (one) => HEADER.child in one.headers && !held.some(({ message }) => message === one),
    );
  }

  async replay(message: Message, process: SimulatedProcess): Promise<void> {
    const { broker } = this.swarm;
    const replay = { ...read(message), message, process, isOver: false, isAwaited: false };
    this.all.push(replay);
    const publisher = publishers.get(process.name) as Publisher;
    const publish = () => publisher.publish(broker.replayOf(message));
    void replayChild((operation) => operation(process.ctx.redis), replay, false, publish)
      .then(
        (isAwaited) => {
          replay.isAwaited = isAwaited;
          broker.removeDeadLetter(message);
        },
        (error: unknown) => {
          if (!(error instanceof UnavailableError)) throw error;
        },
      )
      .finally(() => (replay.isOver = true));
    await settled();
  }

  async discard(message: Message): Promise<void> {
    await abandonReplay(this.swarm.redis, read(message));
    this.swarm.broker.removeDeadLetter(message);
  }

  /** Checks that no deadline moves, that a closed group stays as it is, and that an open group counts its children. */
  async verifyGroup(group: string): Promise<void> {
    const { redis } = this.swarm;
    const { state, deadline, joinCondition, ...counts } = await readGroupRecord(
      redis,
      group,
      ...(['state', 'deadline', 'joinCondition', 'done', 'deadLettered'] as const),
      ...(['failures', 'failureCount'] as const),
    );
    if (state !== 'open' && state !== 'closed') return;
    expect({ state, deadline, joinCondition }).toMatchObject(this.fixed.get(group) ?? {});
    this.fixed.set(group, state === 'open' ? { deadline } : { state, deadline, joinCondition });
    if (state === 'closed') return;
    const children = await getChildren(redis, group, 0, 10);
    const having = (...states: string[]) =>
      children.filter((child) => states.includes(child.state)).map(({ index }) => index);
    const listed = (JSON.parse(`[${counts.failures}]`) as { index: number }[]).map(
      ({ index }) => index,
    );
    expect({ ...counts, failures: listed.sort() }).toEqual({
      done: having('done').length,
      deadLettered: having('dead_lettered').length,
      failures: having('dead_lettered', 'canceled'),
      failureCount: listed.length,
    });
  }

  /** Checks that every reopened child has ended, and not with a failure whose replay the group promised to await. */
  async verifyEnds(): Promise<void> {
    const { redis, queueId } = this.swarm;
    for (const { key, child, deadId, failure, isAwaited } of this.all) {
      const [ended] = await getChildren(redis, child.group, child.index, 1);
      const { delegatedTo } = await readTask(redis, { queueId, key }, 'delegatedTo');
      if (delegatedTo === undefined) expect([key, ended?.state]).not.toEqual([key, 'open']);
      const isOnlyReplay = this.all.filter((other) => other.deadId === deadId).length === 1;
      if (isAwaited && isOnlyReplay && failure.reason === 'execution_failed')
        expect([key, ended?.message]).not.toEqual([key, failure.message]);
    }
  }
}

function read(message: Message): DeadChild & { readonly key: string } {
  const { body, headers, properties, messageId } = message;
  const delivery = { body, headers, properties: { ...properties, messageId } } as Delivery;
  const summary = readDeadLetter(delivery);
  return { ...(deadChildOf(delivery, summary) as DeadChild), key: summary.key ?? '' };
}

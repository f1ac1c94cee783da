import { HEADER } from '../../../src/base/domain/names';
import type { LiveToken } from '../../../src/base/domain/task';
import { beginsTask, type Transition } from './invariants';
import type { Simulation } from './simulation';

/**
 * Tells which runs belong to one task, independently of the engine. A lineage begins with a send, and goes on through
 * each replay that finds the journal of its dead letter.
 */
export class Lineages {
  private count = 0;
  /** Lineages by Redis key, by `<Redis key> <fencing token>`, and by dead-letter ID. */
  private readonly current = new Map<string, number>();
  private readonly ofRuns = new Map<string, number>();
  private readonly ofDeadLetters = new Map<string, number>();
  /** For the message ID of each replay, the ID of its dead letter. */
  private readonly replays = new Map<string, string>();

  constructor(private readonly simulation: Simulation) {}

  of({ key, fence }: Pick<LiveToken, 'key' | 'fence'>): number | undefined {
    const { redis, queueId } = this.simulation;
    return this.ofRuns.get(`${redis.keys.task(queueId, key)} ${fence}`);
  }

  /** Once Redis has lost its data, a run may restore its record, and only the content tells two tasks apart. */
  isSameTask(one: LiveToken, other: LiveToken): boolean {
    const hasSameContent = one.key === other.key && one.fingerprint === other.fingerprint;
    return hasSameContent && (this.simulation.wasEmptied || this.of(one) === this.of(other));
  }

  /** Call this after each event, before a replay's message can be taken. */
  noteReplays(): void {
    for (const { messageId, headers } of this.simulation.broker.ready) {
      const deadLetter = headers[HEADER.replays];
      if (typeof deadLetter === 'string') this.replays.set(messageId, deadLetter);
    }
  }

  /** Follows a transition, and returns the rules that it breaks. */
  async check(transition: Transition): Promise<string[]> {
    const { key, after } = transition;
    const run = `${key} ${after.fence}`;
    // A call for several deliveries with one key reports the same transition for each of them.
    if (beginsTask(transition) && !this.ofRuns.has(run)) {
      const replayed = this.ofDeadLetters.get(this.replays.get(after.id ?? '') ?? '');
      const inherited = 'steps' in after ? replayed : undefined;
      this.current.set(key, inherited ?? (this.count += 1));
    }
    const lineage = this.current.get(key);
    if (lineage === undefined) return [];
    if (!this.ofRuns.has(run)) this.ofRuns.set(run, lineage);
    if (after.dead_id) this.ofDeadLetters.set(after.dead_id, lineage);
    if (after.state !== 'done' && after.state !== 'canceled') return [];
    // The dead letter of an earlier task with this key keeps its journal for a replay.
    const writer = await this.simulation.redis.client.hget(
      key.replace(':task:', ':steps:'),
      'writer',
    );
    const isOwn = writer !== null && this.ofRuns.get(`${key} ${writer}`) === lineage;
    return isOwn ? ['a task that is done or canceled has no journal'] : [];
  }
}

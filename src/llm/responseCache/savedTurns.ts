import { sha256 } from '../../base/core/sha256';
import type { LiveToken } from '../../base/domain/task';
import { type WithRedis, withRedisIfFast } from '../../base/redis/client';
import { luaScript } from '../../base/redis/script';
import { lua } from '../../base/redis/scriptTypes';
import { readTask } from '../../base/redis/taskRecord';
import { AttemptValues } from './attemptValues';

/*
 * Notes which turns a task has saved in a chat memory, so that an attempt that runs the agent again can tell them from
 * the rest of the chat. A turn is a user message, any tool calls, and the reply.
 *
 * The text alone is not enough, because a user can say "yes" twice and get the same reply. So a turn's ID also has the
 * number of turns that the memory held before it. While Redis is unavailable, no turn is noted or found.
 */

export interface Turn {
  readonly question: string;
  readonly reply: string;
}

/** A turn that an earlier attempt has saved, and this attempt has neither repeated nor restored. */
export type EarlierTurn<T extends Turn> = T & { readonly id: string };

export class SavedTurns {
  /** @param session tells the memory from the task's other memories */
  constructor(
    private readonly withRedis: WithRedis,
    private readonly token: LiveToken,
    private readonly session: string,
  ) {}

  /** @param readTurns returns all turns of the memory. It is called only if an earlier attempt has saved any. */
  async earlier<T extends Turn>(readTurns: () => Promise<readonly T[]>): Promise<EarlierTurn<T>[]> {
    const { withRedis, token } = this;
    const record = await withRedisIfFast(withRedis, (redis) =>
      readTask(redis, token, 'savedTurns'),
    );
    const ids = Object.entries(record?.savedTurns ?? {})
      .flatMap(([id, stamp]) => (stamp.startsWith(`${token.fence} `) ? [] : id))
      .sort((one, other) => positionOf(one) - positionOf(other));
    if (ids.length === 0) return [];
    return (await readTurns()).flatMap((turn, position) => {
      // Another execution may have saved a turn between the count and the save, so a turn can be later than its ID says.
      const at = ids.findIndex(
        (id) => positionOf(id) <= position && id === this.idOf(turn, positionOf(id)),
      );
      return at < 0 ? [] : ids.splice(at, 1).map((id) => ({ ...turn, id }));
    });
  }

  isSameQuestion(one: Turn, other: Turn): boolean {
    return this.masked(one.question) === this.masked(other.question);
  }

  /**
   * Notes a turn as this attempt's. Call it before the turn is saved, so that a crash in between does no harm.
   *
   * @param place the number of turns before it, or the turn that it repeats
   */
  async note(turn: Turn, place: number | EarlierTurn<Turn>): Promise<void> {
    const { queueId, key, fence } = this.token;
    const id = this.idOf(turn, typeof place === 'number' ? place : positionOf(place.id));
    await withRedisIfFast(this.withRedis, (redis) =>
      noteTurnScript.run(
        redis,
        { task: redis.keys.task(queueId, key) },
        { fence, id, at: Date.now() },
      ),
    );
  }

  private idOf({ question, reply }: Turn, position: number): string {
    return `${position} ${sha256(JSON.stringify([this.session, this.masked(question), reply])).slice(0, 16)}`;
  }

  private masked(text: string): string {
    return new AttemptValues({ token: this.token }, 0).mask(text);
  }
}

const positionOf = (id: string): number => Number.parseInt(id, 10);

const noteTurnScript = luaScript(__dirname, 'noteTurn', {
  keys: { task: lua.key },
  args: { fence: lua.numeral, id: lua.text, at: lua.numeral },
});

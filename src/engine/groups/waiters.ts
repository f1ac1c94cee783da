import { DAY_MS } from '../../base/core/time';
import type { WithRedis } from '../../base/redis/client';
import { luaScript, pairsOf } from '../../base/redis/script';
import { lua } from '../../base/redis/scriptTypes';
import { type Holder, judgeRefusal, type SlotUse, type SlotVerdict } from './slotDeadlock';

/*
 * Shares the n8n slots of an installation between the executions that wait in place (waiters) and their children.
 *
 * A task may become a waiter while waiters hold fewer than half of the slots. For each of its ancestors that is a
 * waiter, it may use one slot more. The children of the deepest waiter therefore always find a slot, even if they are
 * parents too, until the extra slots run out. `slotDeadlock.ts` decides what happens then.
 *
 * The state is one Redis hash (`Keys.waiters`), which `lua/shared/waiterEntries.lua` describes. Every entry expires
 * unless it is renewed, so a process that dies blocks nothing for long.
 */

/** How often a holder must call `renew`, in ms. */
export const RENEW_WAITER_MS = 2000;
const TTL = { entryMs: 30_000, hashMs: DAY_MS };

export interface SlotRequest {
  readonly holder: Holder;
  /** The number of slots in the installation. Only a process that runs executions knows it. */
  readonly slots?: number;
  /** The IDs of the reservations that the holder takes over. If one of them exists, the request is granted. */
  readonly reservations?: readonly string[];
}

export class Waiters {
  constructor(
    private readonly withRedis: WithRedis,
    private readonly installation: string,
  ) {}

  /**
   * Adds a holder if the waiters' share has room for it, or if refusing it would deadlock the existing holders.
   *
   * @returns false if the task must wait for a slot
   */
  async addIfRoom(request: SlotRequest): Promise<boolean> {
    const use = await this.request(request, 'if_room');
    if (!use) return true;
    if (judgeRefusal(use, request.holder.ancestors).kind === 'wait') return false;
    await this.add(request);
    return true;
  }

  /** Adds a holder regardless of the share. */
  async add(request: SlotRequest): Promise<void> {
    await this.request(request, 'always');
  }

  /** Removes a holder for which n8n has no slot after all, and breaks a deadlock if another holder can be postponed. */
  async refuse(request: SlotRequest): Promise<Exclude<SlotVerdict['kind'], 'evict'>> {
    const use = (await this.request(request, 'never')) as SlotUse;
    const verdict = judgeRefusal(use, request.holder.ancestors);
    if (verdict.kind !== 'evict') return verdict.kind;
    const args = { id: verdict.victim, ...TTL };
    await this.withRedis((redis) =>
      evictWaiterScript.run(redis, { waiters: redis.keys.waiters(this.installation) }, args),
    );
    return 'wait';
  }

  /**
   * Renews a holder. A reservation that an execution has taken over is not restored.
   *
   * @returns whether the holder must give up its slot
   */
  async renew({ holder, slots }: SlotRequest): Promise<boolean> {
    const restores = holder.names.length > 0;
    const args = { id: holder.id, holder: JSON.stringify(holder), slots, restores, ...TTL };
    const reply = await this.withRedis((redis) =>
      renewWaiterScript.run(redis, { waiters: redis.keys.waiters(this.installation) }, args),
    );
    return reply === 1;
  }

  /** @returns false if there was no such holder, as when an execution has taken over a reservation */
  async remove(id: string): Promise<boolean> {
    const removed = await this.withRedis((redis) =>
      redis.ask((client) =>
        client.hdel(redis.keys.waiters(this.installation), `holder ${id}`, `evicted ${id}`),
      ),
    );
    return removed > 0;
  }

  /** @returns undefined if the holder was added */
  private async request(
    { holder, slots, reservations = [] }: SlotRequest,
    adds: 'if_room' | 'always' | 'never',
  ): Promise<SlotUse | undefined> {
    const replaced = [holder.id, ...reservations];
    const args = { holder: JSON.stringify(holder), slots, adds, replaced, ...TTL };
    const [known, ...fields] = await this.withRedis((redis) =>
      addWaiterScript.run(redis, { waiters: redis.keys.waiters(this.installation) }, args),
    );
    if (known === undefined) return undefined;
    const valuesOf = <T>(kind: string) =>
      pairsOf(fields).flatMap(([of, json]) => (of === kind ? [JSON.parse(json) as T] : []));
    return {
      slots: Number(known),
      holders: valuesOf<Holder>('holder'),
      blocked: valuesOf<string[]>('blocked'),
      isEvicting: valuesOf('evicted').length > 0,
    };
  }
}

const KEYS = { waiters: lua.key };
const TTL_ARGS = { entryMs: lua.number, hashMs: lua.number };

const addWaiterScript = luaScript(__dirname, 'addWaiter', {
  keys: KEYS,
  args: {
    holder: lua.text,
    slots: lua.optional(lua.number),
    adds: lua.choice<'if_room' | 'always' | 'never'>(),
    ...TTL_ARGS,
    replaced: lua.list(lua.text),
  },
  reply: lua.reply<string[]>(),
});

const renewWaiterScript = luaScript(__dirname, 'renewWaiter', {
  keys: KEYS,
  args: {
    id: lua.text,
    holder: lua.text,
    slots: lua.optional(lua.number),
    restores: lua.flag,
    ...TTL_ARGS,
  },
  reply: lua.reply<0 | 1>(),
});

const evictWaiterScript = luaScript(__dirname, 'evictWaiter', {
  keys: KEYS,
  args: { id: lua.text, ...TTL_ARGS },
});

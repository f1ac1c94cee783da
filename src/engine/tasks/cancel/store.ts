import { DAY_MS } from '../../../base/core/time';
import { MAX_DELAY_MS } from '../../../base/domain/settings';
import type { RedisClient } from '../../../base/redis/client';
import { idPart } from '../../../base/redis/keys';
import { luaScript } from '../../../base/redis/script';
import { lua } from '../../../base/redis/scriptTypes';
import type { Cancellation, CancelName, NamedCancellation } from './rule';

/*
 * The cancellations of a queue are one hash, so that one command tells whether there are any. It has a field for each
 * name, with a JSON list of `Cancellation`. Its key is also the channel that announces a change.
 */

/** How long a cancellation is kept, in ms. It must outlast the longest delay before a task's first delivery. */
export const REMEMBER_CANCELED_MS = MAX_DELAY_MS + DAY_MS;
/** Cancel All is kept longer, because a queue with a wrong backlog may stay paused or unpublished for weeks. */
const REMEMBER_ALL_MS = 90 * DAY_MS;

/** The field that changes with each cancellation. */
const REVISION = 'revision';

const fieldOf = ({ kind, id, tenant }: CancelName): string =>
  `${kind} ${id && idPart(id)}${tenant === undefined ? '' : ` ${tenant}`}`;

/** Stores cancellations. The time of a name only moves forward. Idempotent. */
export async function storeCancellations(
  redis: RedisClient,
  queueId: string,
  all: readonly NamedCancellation[],
): Promise<void> {
  const entries = all.map(({ name, cancellation }) => ({
    field: fieldOf(name),
    cancellation: JSON.stringify(cancellation),
    ttlMs: name.kind === 'queue' ? REMEMBER_ALL_MS : REMEMBER_CANCELED_MS,
  }));
  const keys = { ...redis.keys.cancellations(queueId), held: redis.keys.heldTasks(queueId) };
  await storeScript.run(redis, keys, { entries });
}

/** Returns the cancellations for each list of names. `revision` is null if the queue has none at all. */
export async function readCancellations(
  redis: RedisClient,
  queueId: string,
  lists: readonly (readonly CancelName[])[],
): Promise<{ readonly revision: string | null; readonly found: NamedCancellation[][] }> {
  const { cancellations: hash } = redis.keys.cancellations(queueId);
  const fields = lists.flat().map(fieldOf);
  const [revision = null, ...values] = await redis.ask((client) =>
    client.hmget(hash, REVISION, ...fields),
  );
  let at = 0;
  const read = (name: CancelName) => {
    const json = values[at++];
    const stored = json ? (JSON.parse(json) as Cancellation[]) : [];
    return stored.map((cancellation) => ({ name, cancellation }));
  };
  return { revision, found: lists.map((names) => names.flatMap(read)) };
}

/**
 * Sets the `claimant` of a cancellation under each of a message's names, unless another message was first under any of
 * them. Returns the claimant that it now has.
 */
export async function claimCancellation(
  redis: RedisClient,
  queueId: string,
  { at }: Cancellation,
  names: readonly CancelName[],
  claimant: string,
): Promise<string> {
  const keys = redis.keys.cancellations(queueId);
  return await claimScript.run(redis, keys, { at, claimant, fields: names.map(fieldOf) });
}

const storeScript = luaScript(__dirname, 'storeCancellations', {
  keys: { cancellations: lua.key, expiries: lua.key, held: lua.key },
  args: { entries: lua.list({ field: lua.text, cancellation: lua.text, ttlMs: lua.number }) },
  constants: { REVISION },
});

const claimScript = luaScript(__dirname, 'claimCancellation', {
  keys: { cancellations: lua.key },
  args: { at: lua.number, claimant: lua.text, fields: lua.list(lua.text) },
  reply: lua.reply<string>(),
});

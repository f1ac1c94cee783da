import ms from 'ms';

import { ALERT_TYPES_OF_1_2, type MonitorEvent, type MonitorSettings } from './settings';
import type { RedisSettings } from '../../base/domain/settings';
import { withRedis } from '../../base/redis/client';
import { luaScript, pairsOf } from '../../base/redis/script';
import { lua } from '../../base/redis/scriptTypes';
import { checkRules, goneCheck, isWatched } from './alertRules';
import { type AlertType, type Check, fullTextOf } from './problems/catalog';
import type { Condition } from './problems/kind';
import type { Snapshot } from './snapshot';

/** An alert rule's current condition, and when that condition began (monotonic clock, in ms). */
export interface PendingAlert {
  readonly condition: 'problem' | 'ok';
  readonly since: number;
}

/**
 * Tracks how long an alert rule has reported the same result. An inconclusive result (`between` or `unknown`) resets
 * the timer, so it neither fires nor resolves the alert.
 */
export function updatePendingAlert(
  before: PendingAlert | undefined,
  condition: Condition,
  now: number,
): PendingAlert | undefined {
  if (condition === 'between' || condition === 'unknown') return undefined;
  return before?.condition === condition ? before : { condition, since: now };
}

/**
 * Returns an alert's new status once its condition has held for long enough, or undefined if the status is unchanged.
 */
export function evaluateAlert(
  pending: PendingAlert | undefined,
  isFiring: boolean,
  now: number,
  { beginMs, endMs }: Pick<MonitorSettings, 'beginMs' | 'endMs'>,
): 'firing' | 'resolved' | undefined {
  if (!pending || isFiring === (pending.condition === 'problem')) return undefined;
  const lasted = now - pending.since;
  if (isFiring) return lasted >= endMs ? 'resolved' : undefined;
  return lasted >= beginMs ? 'firing' : undefined;
}

interface AlertChanges {
  readonly changes: readonly AlertChange[];
  /** Rule state that has changed and must be written to Redis, keyed by alert ID. */
  readonly notes: ReadonlyMap<string, string>;
}

/** Derives alert status changes from successive snapshots. Performs no I/O. */
export class AlertEvaluator {
  private pending = new Map<string, PendingAlert>();
  private before: Snapshot | undefined;

  constructor(private readonly settings: MonitorSettings) {}

  /**
   * Checks the alert rules against a snapshot, and returns the resulting changes to the alert state.
   *
   * @param known the alert state in Redis, which all processes of the monitor share
   * @param now monotonic time in ms
   */
  evaluate(
    snapshot: Snapshot,
    known: Pick<AlertState, 'firing' | 'notes'>,
    now: number,
  ): AlertChanges {
    const { settings, before } = this;
    const checks = checkRules(snapshot, settings, { previous: before, notes: known.notes });
    const checked = new Set(checks.map(({ id }) => id));
    const missing = [...new Set([...known.firing.keys(), ...known.notes.keys()])]
      .filter((id) => snapshot.sources.redis.ok && !checked.has(id))
      .flatMap((id) => goneCheck(id) ?? []);
    const isGone = (check: Check<AlertType>) =>
      known.firing.has(check.id) && isWatched(check, settings);
    const pending = new Map<string, PendingAlert>();
    const changes = [...checks, ...missing.filter(isGone)].flatMap((check): AlertChange[] => {
      const { id, condition, beginMs = settings.beginMs } = check;
      const updated = updatePendingAlert(this.pending.get(id), condition, now);
      if (!updated) return [];
      pending.set(id, updated);
      const firingSince = known.firing.get(id);
      const times = { beginMs, endMs: settings.endMs };
      const status = evaluateAlert(updated, firingSince !== undefined, now, times);
      if (!status) return [];
      const at = Math.round(snapshot.at.getTime() - (now - updated.since));
      const since = firingSince ?? at;
      const resolvedAt = status === 'resolved' ? Math.max(at, since) : undefined;
      return [{ status, id, since, event: toEvent(check, since, resolvedAt) }];
    });
    this.pending = pending;
    this.before = snapshot;
    const dropped = missing.filter((check) => !isGone(check)).map(({ id }) => id);
    return {
      changes: [...changes, ...dropped.map((id) => ({ status: 'dropped' as const, id, since: 0 }))],
      notes: new Map(
        checks.flatMap(({ id, note }): [string, string][] =>
          note === undefined || note === known.notes.get(id) ? [] : [[id, note]],
        ),
      ),
    };
  }
}

/** Builds the event that the workflow receives. `firingSince` and `resolvedAt` are Unix time in ms. */
export function toEvent(
  check: Check<AlertType>,
  firingSince: number,
  resolvedAt?: number,
): MonitorEvent {
  const text = fullTextOf(check);
  const { type: alert, of, name, tenant, period, vhost, value, limit, hint } = check;
  const isResolved = resolvedAt !== undefined;
  const lasted = isResolved ? resolvedAt - firingSince : 0;
  return {
    text: isResolved ? `Resolved after ${ms(lasted, { long: true })}: ${text}` : text,
    alert,
    status: isResolved ? 'resolved' : 'firing',
    of,
    name,
    ...(tenant !== undefined && { tenant }),
    ...(period && { period }),
    vhost: vhost || null,
    began_at: new Date(firingSince).toISOString(),
    ended_at: isResolved ? new Date(resolvedAt).toISOString() : null,
    lasted_seconds: isResolved ? lasted / 1000 : null,
    value: value ?? null,
    limit: limit ?? null,
    hint,
  };
}

/** How long Redis keeps a monitor's state after its last check, in ms. */
const TTL_MS = 30 * 24 * 3_600_000;
/**
 * Time in ms for a process to emit an alert event and record that in Redis. After this timeout, the process is presumed
 * to have crashed, and another process emits the event.
 */
const CONFIRM_MS = 90_000;

export interface AlertChange {
  /**
   * `dropped` removes an alert that is no longer watched. `restored` re-creates a firing alert after Redis has lost its
   * data. Neither emits an event.
   */
  readonly status: 'firing' | 'resolved' | 'dropped' | 'restored';
  readonly id: string;
  /** When the alert started firing, as Unix time in ms. */
  readonly since: number;
  readonly event?: MonitorEvent;
}

export interface AlertState {
  /** Maps the ID of each firing alert to its start, as Unix time in ms. */
  readonly firing: ReadonlyMap<string, number>;
  /** The state that rules keep between checks, keyed by alert ID. */
  readonly notes: ReadonlyMap<string, string>;
  /**
   * When this state was created in Redis, as Unix time in microseconds. A changed value means that Redis has lost its
   * data.
   */
  readonly createdAt: number;
  /** Events that this process must emit now. After emitting an event, pass its `field` to `AlertStore.confirm`. */
  readonly toEmit: readonly { readonly field: string; readonly event: MonitorEvent }[];
}

const exchangeAlertsScript = luaScript(__dirname, 'exchangeAlerts', {
  keys: { shared: lua.key, own: lua.key },
  args: {
    installation: lua.text,
    ttlMs: lua.numeral,
    confirmMs: lua.number,
    notes: lua.list({ id: lua.text, text: lua.text }),
    changes: lua.list({
      status: lua.choice<AlertChange['status']>(),
      id: lua.text,
      field: lua.text,
      since: lua.numeral,
      event: lua.text,
    }),
  },
  reply:
    lua.reply<
      [firing: string[], notes: string[], events: string[], createdAt: string, key: string]
    >(),
});

/**
 * Returns the hash field that exists while an alert is firing. Release 1.2.0 deletes each `since:` field whose type it
 * does not know, so a newer alert in such a field would fire again after every check by that release.
 *
 * @compat 1.2.0 data
 */
const firingFieldOf = (id: string): string =>
  `${ALERT_TYPES_OF_1_2.some((type) => id.startsWith(`${type}:`)) ? 'since' : 'firing'}:${id}`;

/** Stores a monitor's alert state in Redis, where all processes of an n8n installation share it. */
export class AlertStore {
  /** Redis key of the hash that holds the alert state. Set by `exchange`. */
  private key: string | undefined;

  constructor(private readonly id: string) {}

  /**
   * Atomically writes status changes and rule state (`notes`), and returns the new state. If several processes write
   * the same change, only one of them receives the event to emit.
   *
   * @param installation distinguishes this monitor from monitors with the same ID in other n8n installations
   * @throws AgentSwarmError when Redis is unavailable
   */
  async exchange(
    redis: RedisSettings,
    changes: readonly AlertChange[] = [],
    notes: ReadonlyMap<string, string> = new Map(),
    installation = '',
  ): Promise<AlertState> {
    const args = {
      installation,
      ttlMs: TTL_MS,
      confirmMs: CONFIRM_MS,
      notes: [...notes].map(([id, text]) => ({ id, text })),
      changes: changes.map(({ event, ...change }) => ({
        ...change,
        field: firingFieldOf(change.id),
        event: event ? JSON.stringify(event) : '',
      })),
    };
    const [firing, rawNotes, events, createdAt, key] = await withRedis(redis, (client) => {
      const { keys } = client;
      const hashes = { shared: keys.alerts(this.id), own: keys.alertsOf(this.id, installation) };
      return exchangeAlertsScript.run(client, hashes, args);
    });
    this.key = key;
    return {
      firing: new Map(pairsOf(firing).map(([id, since]) => [id, Number(since)])),
      notes: new Map(pairsOf(rawNotes)),
      createdAt: Number(createdAt),
      toEmit: pairsOf(events).map(([field, event]) => ({
        field,
        event: JSON.parse(event) as MonitorEvent,
      })),
    };
  }

  /** Records in Redis that an alert event was emitted to the workflow, so that no process emits it again. */
  async confirm(redis: RedisSettings, field: string): Promise<void> {
    const { key } = this;
    if (key === undefined) return;
    await withRedis(redis, (client) => client.ask((connection) => connection.hdel(key, field)));
  }
}

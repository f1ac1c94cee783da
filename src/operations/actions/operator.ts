import { formatError, ValidationError } from '../../base/core/errors';
import { memoize } from '../../base/core/maps';
import type { WithRedis } from '../../base/redis/client';
import { parseQueueId } from '../../base/redis/keys';
import { type Act, MAX_LIST, replaceAct } from './auditLog';

/*
 * The audit rule, for every action from a node, the CLI and the dashboard:
 *
 * 1. Before the action, its entry is written with `status: started`. That entry remains if the process dies.
 * 2. After the action, the entry is replaced by one with the result or the error. It is removed instead if the action
 *    changed nothing. A failure of this step never fails the action.
 * 3. An operator's actions of one kind on one queue or rate limit share an entry. Otherwise a node that acts once per
 *    item could push all other entries out of the capped log.
 */

export interface OperatorSettings {
  /** The name in the audit log; null if unknown. */
  readonly name: string | null;
  readonly withRedis: WithRedis;
  /** Whether an action fails, without acting, if its entry cannot be written first. By default it goes ahead. */
  readonly requiresLog?: boolean;
  /** Called for a failed write to the audit log that does not fail the action. */
  onLogError?(error: unknown): void;
  /** Receives the entry of an action that has ended, even if Redis could not store it. */
  onEntry?(entry: Act): void;
}

/** What an operator asks for. The other fields describe the request, such as `keys` or a filter. */
interface Request extends Pick<Act, 'act' | 'queue' | 'rate_limit'> {
  readonly [detail: string]: unknown;
}

export const queueRequest = (act: string, queueId: string): Request => ({
  act,
  queue: parseQueueId(queueId).queue,
});

/** Adds a result to the entry, and says whether it is a change. Numbers are added to those already in the entry. */
export type Report = (isChanged: boolean, result?: object) => void;

/** The author of actions. Create one for each node run, CLI command or dashboard request. */
export class Operator {
  readonly name: string | null;
  readonly withRedis: WithRedis;
  private readonly entryOf = memoize(
    (act: string, queue: string, _rateLimit?: string) => new Entry({ act, by: this.name, queue }),
  );

  constructor(private readonly settings: OperatorSettings) {
    ({ name: this.name, withRedis: this.withRedis } = settings);
  }

  /** Runs an action under the audit rule. */
  async perform<T>(request: Request, action: (report: Report) => Promise<T>): Promise<T> {
    const { requiresLog, onLogError, onEntry } = this.settings;
    const entry = this.entryOf(request.act, request.queue, request.rate_limit);
    entry.add(request);
    entry.running += 1;
    await entry.save(this.withRedis).catch((error: unknown) => {
      if (requiresLog) throw error;
      onLogError?.(error);
    });
    try {
      return await action(entry.report);
    } catch (error) {
      // An invalid request is rejected before it has any effect. After another error, a part may have been done.
      entry.report(!(error instanceof ValidationError), { failure: formatError(error) });
      throw error;
    } finally {
      entry.running -= 1;
      await entry.save(this.withRedis).catch((error: unknown) => onLogError?.(error));
      if (entry.act) onEntry?.(entry.act);
    }
  }
}

/** An entry of the audit log that several actions, possibly concurrent, contribute to. */
class Entry {
  running = 0;
  private isChanged = false;
  private stored: { readonly id?: string; readonly text?: string } = {};
  private saving: Promise<unknown> = Promise.resolve();

  constructor(private readonly fields: Record<string, unknown>) {}

  /** What the audit log should show now, if anything. */
  get act(): Act | undefined {
    if (this.running === 0 && !this.isChanged) return undefined;
    const { keys, ...fields } = this.fields as Act;
    const tasks = Array.isArray(keys) && keys.length === 1 ? { key: keys[0] as string } : { keys };
    return { ...fields, ...tasks, ...(this.running > 0 && { status: 'started' }) };
  }

  /** Adds details. A detail that differs between the actions becomes a list. */
  add(details: object): void {
    for (const [name, value] of Object.entries<unknown>({ ...details })) {
      const known = this.fields[name] ?? value;
      this.fields[name] =
        known === value || value == null
          ? known
          : [...new Set([known, value].flat())].slice(0, MAX_LIST);
    }
  }

  readonly report: Report = (isChanged, result) => {
    this.isChanged ||= isChanged;
    for (const [name, value] of Object.entries<unknown>({ ...result })) {
      if (typeof value === 'number') this.fields[name] = Number(this.fields[name] ?? 0) + value;
      else this.add({ [name]: value });
    }
  };

  /** Writes run one at a time, because each replaces the previous one. Concurrent actions then share a write. */
  async save(withRedis: WithRedis): Promise<void> {
    const write = async () => {
      const { act } = this;
      const text = act && JSON.stringify(act);
      if (text === this.stored.text) return;
      this.stored = {
        text,
        id: await withRedis((redis) => replaceAct(redis, this.stored.id, act)),
      };
    };
    await (this.saving = this.saving.then(write, write));
  }
}

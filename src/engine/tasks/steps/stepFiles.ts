import { DAY_MS } from '../../../base/core/time';
import type { FileSource, FileStore } from '../../../base/domain/files';
import type { TaskName } from '../../../base/domain/task';
import type { WithRedis } from '../../../base/redis/client';
import { storeFiles } from '../../payloads/filePayloads';
import { deletePayload } from '../../payloads/payloads';

export interface FileAccess {
  readonly store: FileStore;
  /** Returns the file with this ID. Its `field` is the ID too, so that a copy can be matched to its steps. */
  open(id: string): FileSource;
}

/** The longest time for which a dead letter's journal is kept. The files end with their journal, usually much sooner. */
const MAX_JOURNAL_MS = 365 * DAY_MS;

/**
 * Keeps copies of the files in a journal's steps. The originals belong to their execution, which n8n may delete before
 * the next attempt.
 */
export class StepFiles {
  private ids = '';

  /** @param claim the payload of an earlier attempt's copies */
  constructor(
    private readonly access: FileAccess,
    public claim: string | undefined,
  ) {}

  /** Replaces the copies. Never rejects: without them, the next attempt uses the originals or repeats their steps. */
  async keep(
    withRedis: WithRedis,
    { queueId, key }: TaskName,
    ids: readonly string[],
  ): Promise<void> {
    const { store, open } = this.access;
    if (ids.length === 0 || ids.join() === this.ids) return;
    await withRedis(async (redis) => {
      const lifetime = { ttlMs: MAX_JOURNAL_MS, follows: redis.keys.steps(queueId, key) };
      const replaced = this.claim;
      this.claim = await storeFiles(redis, store, ids.map(open), lifetime);
      this.ids = ids.join();
      if (replaced !== undefined) await deletePayload(redis, replaced);
    }).catch(() => undefined);
  }
}

import { retryWhileUnavailable } from '../../../base/core/retryWhileUnavailable';
import { DAY_MS } from '../../../base/core/time';
import type { FileSource, FileStore } from '../../../base/domain/files';
import type { TaskName } from '../../../base/domain/task';
import type { RedisClient, WithRedis } from '../../../base/redis/client';
import { isMissingFile, storeFiles } from '../../payloads/filePayloads';
import { deletePayload } from '../../payloads/payloads';
import type { Step } from './step';
import type { StepTree } from './stepTree';

/** A file in a step's output. */
export interface StepFile {
  readonly id: string;
  /** The IDs of the sub-workflows in which the step has run. The file may be one that only they can read. */
  readonly workflows: readonly string[];
}

export interface FileAccess {
  readonly store: FileStore;
  /** The `field` of the returned file is its ID, so that a copy can be matched to its steps. */
  open(file: StepFile): FileSource;
}

/** Returns each file in the output of `steps` once, with the workflows of the most deeply nested step that has it. */
export function filesOfSteps(tree: StepTree, steps: readonly Step[]): StepFile[] {
  const files = new Map<string, StepFile>();
  for (const step of steps.filter((each) => each.files)) {
    const workflows = tree.chainOf(step).flatMap(({ callee }) => callee ?? []);
    for (const id of step.files ?? [])
      if (workflows.length >= (files.get(id)?.workflows.length ?? 0))
        files.set(id, { id, workflows });
  }
  return [...files.values()];
}

/**
 * Returns the IDs of the files that are gone, or that their steps may not read.
 *
 * @throws UnavailableError while the file store is unavailable
 */
export async function findLostFiles(
  access: FileAccess,
  files: readonly StepFile[],
): Promise<Set<string>> {
  const lost = new Set<string>();
  for (const file of files) {
    try {
      await access.open(file).size();
    } catch (error) {
      if (!isMissingFile(error)) throw error;
      lost.add(file.id);
    }
  }
  return lost;
}

/** The longest time for which a dead letter's journal is kept. The files end with their journal, usually much sooner. */
const MAX_JOURNAL_MS = 365 * DAY_MS;
/** How long a failed attempt waits for the file store or Redis, in ms. n8n may delete the originals right afterwards. */
const COPY_WAIT_MS = 10_000;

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

  /**
   * Replaces the copies. A file that is lost does not keep the others from being copied. Never rejects, because the steps
   * must be stored anyway: without copies, the next attempt uses the originals or finds that they are lost.
   */
  async keep(
    withRedis: WithRedis,
    { queueId, key }: TaskName,
    files: readonly StepFile[],
  ): Promise<void> {
    const { store, open } = this.access;
    const ids = files.map(({ id }) => id).join();
    if (files.length === 0 || ids === this.ids) return;
    const copy = async (redis: RedisClient): Promise<void> => {
      const lost = await findLostFiles(this.access, files);
      const sources = files.filter(({ id }) => !lost.has(id)).map(open);
      if (sources.length === 0) return;
      const lifetime = { ttlMs: MAX_JOURNAL_MS, follows: redis.keys.steps(queueId, key) };
      const replaced = this.claim;
      this.claim = await storeFiles(redis, store, sources, lifetime);
      this.ids = ids;
      if (replaced !== undefined) await deletePayload(redis, replaced);
    };
    await retryWhileUnavailable(() => withRedis(copy), { limitMs: COPY_WAIT_MS }).catch(
      () => undefined,
    );
  }
}

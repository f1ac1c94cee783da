import { chunksOf } from '../../base/core/chunks';
import { getOrInsert } from '../../base/core/maps';
import type { Attachments } from '../../base/domain/files';
import type { DispatchSettings } from '../../base/domain/settings';
import { writeTaskBody } from '../../base/domain/taskBody';
import type { RedisClient } from '../../base/redis/client';
import { QUEUED_MS, storeFiles, UNREFERENCED_MS } from '../payloads/filePayloads';
import { FILES_AT_ONCE } from '../payloads/fileTransfer';
import { deletePayload, extendPayloads } from '../payloads/payloads';
import type { ReadRequest } from './request';

/* Stores the files of tasks that are about to be published. */

interface Encoded {
  readonly request: ReadRequest;
  readonly body: Buffer;
}

/** Returns a task whose message names the payload of its files. */
export function withFileClaim<Task extends Encoded>(task: Task, claim: string): Task {
  const { request } = task;
  const { agent_swarm_files: files } = request.reference;
  const reference = {
    ...request.reference,
    agent_swarm_files: files && { ...files, claims: [claim] },
  };
  return {
    ...task,
    request: { ...request, reference },
    body: Buffer.from(writeTaskBody(reference)),
  };
}

/**
 * Stores the files of all tasks, or of none. Returns the tasks with their claims.
 *
 * An exchange may route a task to any number of queues, so its users cannot be counted, and its files are kept like
 * other payloads.
 *
 * @throws the errors of `storeFiles`
 */
export async function withStoredFiles<Task extends Encoded>(
  redis: RedisClient,
  tasks: readonly Task[],
  { payload }: Pick<DispatchSettings, 'payload'>,
): Promise<readonly Task[]> {
  const users = new Map<Attachments, ReadRequest[]>();
  for (const { request } of tasks)
    if (request.files) getOrInsert(users, request.files, () => []).push(request);
  if (users.size === 0) return tasks;
  const stored = new Map<
    Attachments | undefined,
    { readonly claim: string; readonly ttlMs: number }
  >();
  const store = async ([files, requests]: [Attachments, ReadRequest[]]) => {
    const isCounted = requests.every(({ exchange }) => exchange === '');
    const lifetime = { ttlMs: UNREFERENCED_MS, users: isCounted ? requests.length : undefined };
    const claim = await storeFiles(redis, files.store, files.files, lifetime);
    stored.set(files, { claim, ttlMs: isCounted ? QUEUED_MS : payload.ttlMs });
  };
  const claims = () => [...stored.values()].map(({ claim }) => claim);
  try {
    let renewedAt = performance.now();
    for (const chunk of chunksOf([...users], FILES_AT_ONCE)) {
      const copies = chunk.map(store);
      // Wait for every copy, so that none is missed when they are deleted.
      await Promise.allSettled(copies);
      await Promise.all(copies);
      if (performance.now() - renewedAt < UNREFERENCED_MS / 4) continue;
      renewedAt = performance.now();
      await extendPayloads(redis, claims(), UNREFERENCED_MS);
    }
    await Promise.all(
      [...stored.values()].map(({ claim, ttlMs }) => extendPayloads(redis, [claim], ttlMs)),
    );
  } catch (error) {
    await Promise.allSettled(claims().map((claim) => deletePayload(redis, claim)));
    throw error;
  }
  return tasks.map((task) => {
    const claim = stored.get(task.request.files)?.claim;
    return claim === undefined ? task : withFileClaim(task, claim);
  });
}

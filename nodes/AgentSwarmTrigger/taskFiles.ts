import type { IDataObject, IExecuteFunctions, INodeExecutionData } from 'n8n-workflow';

import {
  formatError,
  isMissingFile,
  openFiles,
  reportOutcomeWithRetry,
  type WithRedis,
  withRedisOf,
} from '../../src/internal';
import { deliveryOf, liveTokenOf } from '../lib/executions/deliveryFinder';
import { attachFiles, type LoadedFile, loadFiles } from '../lib/files/itemFiles';
import { isCombinedMode, mapFiles, withoutId } from '../lib/files/jsonFiles';
import { returnsFiles } from '../lib/forms/fileOptions';
import { readItemShape } from '../lib/forms/itemShape';
import { fileStoreOf } from '../lib/n8nInternals/instance/fileStore';
import { nodeOf } from '../lib/n8nInternals/runningExecution/workflowNodes';
import { redisOfExecution } from './executionRedis';

/* Copies the files of an execution's tasks into that execution. */

/** @throws RejectedError `not_found` if a file is missing */
export async function loadTaskFiles(
  context: IExecuteFunctions,
  withRedis: WithRedis,
  claims: readonly string[],
): Promise<LoadedFile[]> {
  const files = await withRedis((redis) => openFiles(redis, fileStoreOf(context), claims));
  return await loadFiles(context, files);
}

/** Loads the files of an execution's tasks, and holds them by task. A task is an item as `asTasks` returns it. */
export class ArrivingFiles {
  private readonly loaded = new Map<INodeExecutionData | undefined, LoadedFile[]>();

  /** @param expected the tasks that have files */
  constructor(
    private readonly context: IExecuteFunctions,
    private readonly expected: readonly INodeExecutionData[],
  ) {}

  of(task: INodeExecutionData | undefined): readonly LoadedFile[] {
    return this.loaded.get(task) ?? [];
  }

  /**
   * Loads the files that the tasks' tokens name. A task with a missing file is dead-lettered, because a retry cannot help.
   *
   * @returns the tasks that can run
   * @throws RejectedError `not_found` if none can
   */
  async load(tasks: readonly INodeExecutionData[]): Promise<readonly INodeExecutionData[]> {
    const { context, expected, loaded } = this;
    if (expected.length === 0) return tasks;
    const withRedis = withRedisOf(await redisOfExecution(context));
    const missing = new Map<INodeExecutionData, Error>();
    for (const task of expected.filter((one) => tasks.includes(one))) {
      const token = liveTokenOf(deliveryOf(task.json) ?? '');
      if (!token?.files) continue;
      try {
        loaded.set(task, await loadTaskFiles(context, withRedis, token.files));
      } catch (error) {
        if (!isMissingFile(error)) throw error;
        missing.set(task, error);
        const outcome = {
          kind: 'dead_letter',
          reason: 'payload_not_found',
          message: formatError(error),
        } as const;
        // The report is refused if the task has ended, as when a user retries its execution.
        await reportOutcomeWithRetry(withRedis, token, outcome).catch(() => undefined);
      }
    }
    const [first] = missing.values();
    if (first && missing.size === tasks.length) throw first;
    return tasks.filter((task) => !missing.has(task));
  }
}

/** Returns a trigger's item with its files in place of their placeholders. */
export function withTaskFiles(
  context: IExecuteFunctions,
  item: INodeExecutionData,
  files: readonly LoadedFile[] = [],
): INodeExecutionData {
  // In combined binary mode, an ID in a task's data would become a file of the result.
  const json =
    isCombinedMode(context) && returnsFiles(context, nodeOf(context))
      ? (mapFiles(item.json, withoutId) as IDataObject)
      : item.json;
  const safe = json === item.json ? item : { ...item, json };
  if (files.length === 0) return safe;
  return attachFiles(
    context,
    safe,
    files,
    readItemShape(nodeOf(context)) === 'task' ? ['data'] : [],
  );
}

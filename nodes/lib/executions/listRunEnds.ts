import type { IExecuteFunctions } from 'n8n-workflow';

import {
  getOrInsert,
  recordRetry,
  recordRunEnd,
  type RedisClient,
  withRedis,
} from '../../../src/internal';
import { readRedisSettings } from '../forms/credentials';
import { flowContextOf } from '../n8nInternals/otherExecutions/executionRecord';
import { beforeSaving, executionKey } from '../n8nInternals/runningExecution/execution';
import { failsOnlyAtEnd } from '../n8nInternals/runningExecution/lateFailure';
import { contextOfNode } from '../n8nInternals/runningExecution/lifecycle';
import { endOf } from './executionEnd';
import { LIST_RUNS, type ListRunNote, listRunsIn } from './listRunNotes';

/*
 * Tells the logs of an execution's lists how it has ended. If that fails, the next run of a list asks n8n instead, which
 * may have deleted the execution by then.
 */

/** Adds a run that the running node has entered in the log of its list. */
export function noteListRun(context: IExecuteFunctions, run: Omit<ListRunNote, 'node'>): void {
  // eslint-disable-next-line no-restricted-properties -- n8n needs the version to resolve the node's credentials
  const { name, type, typeVersion, credentials = {} } = context.getNode();
  const notes = (context.getContext('flow')[LIST_RUNS] ??= {}) as Record<string, ListRunNote>;
  notes[run.run] = { ...run, node: { name, type, typeVersion, credentials } };
  watchEnd(context);
}

/** Continues to watch a resumed or retried execution. Never rejects. */
export async function followListRuns(context: IExecuteFunctions): Promise<void> {
  const notes = listRunsIn(flowContextOf(context));
  if (notes.length === 0 || !watchEnd(context) || context.getMode() !== 'retry') return;
  await forEachList(
    context,
    notes.filter(({ isCalled }) => !isCalled),
    (redis, list, runs) => recordRetry(redis, list, runs, context.getExecutionId()),
  );
}

const watched = new WeakSet<object>();

/** @returns false if the execution's end is watched already */
function watchEnd(context: IExecuteFunctions): boolean {
  const key = executionKey(context);
  if (!key || watched.has(key)) return false;
  watched.add(key);
  beforeSaving(context, async (run) => {
    if (run.waitTill) return;
    // An unconnected Failed output fails the execution only after every node has used the results.
    const isUsed = failsOnlyAtEnd(context, run);
    const end = isUsed || endOf(run).kind === 'succeeded' ? 'succeeded' : 'failed';
    const notes = listRunsIn(flowContextOf(context));
    await forEachList(
      context,
      notes.filter(({ isCalled }) => !isCalled || isUsed || end === 'failed'),
      (redis, list, runs) => recordRunEnd(redis, list, runs, end),
    );
  });
  return true;
}

async function forEachList(
  context: IExecuteFunctions,
  notes: readonly ListRunNote[],
  record: (redis: RedisClient, list: string, runs: string[]) => Promise<void>,
): Promise<void> {
  const lists = new Map<string, { readonly node: ListRunNote['node']; readonly runs: string[] }>();
  for (const { list, run, node } of notes)
    getOrInsert(lists, list, () => ({ node, runs: [] })).runs.push(run);
  await Promise.allSettled(
    [...lists].map(async ([list, { node, runs }]) => {
      const settings = await readRedisSettings(contextOfNode(context, { ...node, parameters: {} }));
      await withRedis(settings, (redis) => record(redis, list, runs));
    }),
  );
}

import type { IExecuteFunctions, INode, INodeExecutionData } from 'n8n-workflow';

import {
  checkDepth,
  claimsWithin,
  creatorOf,
  type ExecutionEnd,
  type FailedOutput,
  type RunError,
  type TaskOutput,
} from '../../../src/internal';
import { deliveryOf, liveTokenOf } from './deliveryFinder';
import { readRecordedError } from './errors/recorded';
import { nameOfRecord } from './origin';
import { detachFiles } from '../files/itemFiles';
import { isCombinedMode } from '../files/jsonFiles';
import { ownFilesOf } from '../files/ownFiles';
import { returnsFiles } from '../forms/fileOptions';
import { type FileContext, fileStoreOf } from '../n8nInternals/instance/fileStore';
import {
  type ExecutionRecord,
  flowContextOf,
} from '../n8nInternals/otherExecutions/executionRecord';
import { type LastFailure, lastOutputs } from '../n8nInternals/runData/lastOutput';
import { INVALID_RESULT, refusalsIn } from './refusedResults';
import { keptOf } from './runError';
import { asTasks, markOf, withoutAnySwarm } from './taskRows';
import { flowIn, setWarning } from '../n8nInternals/runData/nodeRuns';
import { withCauses } from '../n8nInternals/runData/ownErrors';

const FILES = 'agentSwarmFiles';

interface FilePlan {
  readonly returnsFiles: boolean;
  readonly isCombined: boolean;
}

/** Stores how to treat the last node's files in the flow context, where it survives a Wait node. */
export function requestFiles(context: IExecuteFunctions, trigger: INode): void {
  const plan: FilePlan = {
    returnsFiles: returnsFiles(context, trigger),
    isCombined: isCombinedMode(context),
  };
  Object.assign(flowContextOf(context) ?? {}, { [FILES]: plan });
}

/**
 * Derives each task's result from the last node's output in a successful execution, by task key. One item yields its
 * JSON, and several items yield an array.
 *
 * @returns undefined unless the trigger `storesOutputAsResult`, or if the execution record cannot be read
 */
export function taskOutputsOf(
  context: FileContext,
  execution: string,
  record: ExecutionRecord,
): ExecutionEnd['outputs'] {
  try {
    return readOutputs(context, execution, record);
  } catch {
    // Do not throw: the end of the execution must be reported even if its results cannot be read. They are marked as
    // omitted.
    return undefined;
  }
}

/** Explains at its last node why an execution that n8n shows as successful has not finished its task. */
export function warnOfLastErrors(record: ExecutionRecord, outputs: ExecutionEnd['outputs']): void {
  for (const output of outputs?.values() ?? []) {
    const { name, node } = output.kind === 'failed' ? output.error : {};
    if (!node || name === INVALID_RESULT) continue;
    const remedy = 'To accept the error, connect another node after this one.';
    setWarning(
      record,
      node,
      'An attempt fails if its last node outputs only errors, unless Task: Complete has run. ',
      remedy,
    );
  }
}

function readOutputs(
  context: FileContext,
  execution: string,
  record: ExecutionRecord,
): Map<string, TaskOutput | FailedOutput> | undefined {
  const all = lastOutputs(record);
  if (!all) return undefined;
  const tasks = asTasks(
    all.map(({ start }) => start),
    flowIn(record),
  );
  const deliveries = tasks.map(({ json }) => deliveryOf(json) ?? '');
  const marks = all.map(({ start }) => markOf(start.json));
  // In a batch, stored payloads are owned by the execution, so all of its tasks may reference them.
  const shared = all.length > 1 ? nameOfRecord(execution, record) : undefined;
  const outputs = new Map<string, TaskOutput | FailedOutput>();
  for (const [at, { items, isDetached, failure }] of all.entries()) {
    const own = deliveries[at] ?? '';
    const token = liveTokenOf(own);
    if (!token) continue;
    const refusal = refusalsIn(flowIn(record)).find(({ delivery }) => delivery === own);
    const error = refusal?.error ?? (failure && errorOf(failure, record));
    if (error) {
      outputs.set(token.key, { kind: 'failed', error: keptOf(error, execution) });
      continue;
    }
    if (isDetached && items?.length === 0) {
      outputs.set(token.key, { kind: 'deferred' });
      continue;
    }
    const access = {
      // Tasks sent by release 1.0 carry no list of permissions, so they may read every stored payload that they
      // reference.
      // @compat 1.0.0 data
      given: token.rights ?? claimsWithin(tasks[at]?.json),
      creator: shared ?? creatorOf(token),
      hasStatusUrl: token.client !== undefined,
    };
    const { values, ...files } = splitFiles(context, record, items ?? []);
    const output = outputOf(
      items && values,
      own,
      marks.filter((mark) => mark !== marks[at]),
    );
    outputs.set(token.key, output.kind === 'json' ? { ...output, ...files, ...access } : output);
  }
  return outputs;
}

/** Returns the JSON of a task's last items, and their files. */
function splitFiles(
  context: FileContext,
  record: ExecutionRecord,
  items: readonly INodeExecutionData[],
) {
  const { returnsFiles: isReturned, isCombined } = (flowIn(record)[FILES] ??
    {}) as Partial<FilePlan>;
  const detached = items.map((item) =>
    detachFiles(context, item, isCombined ? ownFilesOf(record) : undefined),
  );
  const files = detached.flatMap((each, item) => each.files.map((file) => ({ ...file, item })));
  const hasFiles = files.length > 0;
  return {
    values: (isReturned ? detached : items).map(({ json }) => json),
    hasFiles,
    ...(isReturned && hasFiles && { files: { store: fileStoreOf(context), files } }),
  };
}

const errorOf = ({ node, error }: LastFailure, record: ExecutionRecord): RunError =>
  readRecordedError(record, [{ node }, ...withCauses(error, record)]);

/** @param others the `swarm.delivery` of the execution's other tasks */
function outputOf(
  values: readonly unknown[] | undefined,
  own: string,
  others: readonly (string | undefined)[],
) {
  const notPaired = { kind: 'omitted', reason: 'not_paired' } as const;
  if (!values) return notPaired;
  if (values.length === 0) return { kind: 'none' } as const;
  try {
    const text = JSON.stringify(checkDepth('Result', values.length === 1 ? values[0] : values));
    // If the output contains another task's `swarm.delivery`, n8n has linked the output item to the wrong task. This
    // happens when a node reorders items without setting `pairedItem`, because n8n then links items by position.
    if (others.some((mark) => mark !== undefined && text.includes(mark))) return notPaired;
    return { kind: 'json', json: withoutDelivery(text, own) } as const;
  } catch {
    return { kind: 'omitted', reason: 'not_json' } as const;
  }
}

/**
 * Removes the trigger's `swarm` metadata at any depth of a result, and masks other copies of the delivery token. Anyone
 * who read the token could use it to act on behalf of the task.
 *
 * @param json the serialised result
 */
export function withoutDelivery(json: string, delivery: string): string {
  return withoutAnySwarm(json).replaceAll(delivery, '***');
}

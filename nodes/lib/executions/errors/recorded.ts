import {
  fieldsIn,
  firstIn,
  perObject,
  type RunError,
  stringIn,
  TaskData,
} from '../../../../src/internal';
import type { ExecutionRecord } from '../../n8nInternals/otherExecutions/executionRecord';
import { flowIn, itemsIn } from '../../n8nInternals/runData/nodeRuns';
import { messageIn } from '../../n8nInternals/runData/ownErrors';
import { remedyIn } from '../futileErrors';
import { DIAGNOSIS, type ReadOptions, readRunError } from '../runError';
import { layersOf } from './layers';
import { findNote, notesIn } from './notes';

/* Reads an error after n8n has recorded it, with the help of the execution's record. */

/**
 * Indexes the data that an execution has worked with. Earlier errors are left out, because a service that fails again
 * repeats their words.
 *
 * @param first what the failed node has sent
 * @param except a node whose runs are left out
 */
export function taskDataIn(
  record: ExecutionRecord | undefined,
  first: unknown = [],
  except?: string,
): TaskData {
  const notes = (record && notesIn(flowIn(record))) ?? [];
  const items = record
    ? itemsIn(record, except).filter((item) => !findNote(notes, messageIn(item)))
    : [];
  return new TaskData([first, ...items.map(({ json }) => json)]);
}

/** The last node's output may be the very error that is read, which would then count as a quotation of itself. */
const finalDataIn = perObject((record: ExecutionRecord) =>
  taskDataIn(record, [], record.resultData.lastNodeExecuted),
);

/**
 * Like `readRunError`, but with the diagnosis that was noted where the error happened. If there is none, the error is
 * classified by what n8n has left of it.
 *
 * @param options how to classify it then
 */
export function readRecordedError(
  record: ExecutionRecord | undefined,
  [error, ...also]: readonly unknown[],
  options: ReadOptions = { data: record && (() => finalDataIn(record)) },
): RunError {
  const notes = (record && notesIn(flowIn(record))) ?? [];
  const texts = [error, ...also].flatMap((each) => {
    const { message, messages } = fieldsIn(each);
    return [stringIn(each) ?? message, messages].flat();
  });
  const note = firstIn(texts, (text) => findNote(notes, text));
  const read = readRunError(error, [...also, { [DIAGNOSIS]: note?.diagnosis }], options);
  const layers = [error, ...also].flatMap((each) => layersOf(fieldsIn(each)));
  const remedy = record ? remedyIn(record, read, layers) : read.remedy;
  const message = note?.message.startsWith(read.message) ? note.message : read.message;
  return { ...read, message, remedy };
}

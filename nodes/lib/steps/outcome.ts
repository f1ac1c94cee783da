import type { INode, INodeExecutionData } from 'n8n-workflow';

import {
  fieldsIn,
  isServerUnavailable,
  isServiceError,
  wasRefused,
  messageOf,
  type Step,
  type StepFailure,
  stringIn,
} from '../../../src/internal';
import { readRecordedError } from '../executions/errors/recorded';
import { kindOf } from '../executions/workflowGraph';
import { isRunnerFailure, wordingsOf } from '../n8nInternals/access/n8nTexts';
import type { ExecutionRecord } from '../n8nInternals/otherExecutions/executionRecord';
import {
  isAgent,
  isErrorItem,
  lenientNodes,
  partsOfError,
} from '../n8nInternals/runData/ownErrors';
import { reportedError } from '../n8nInternals/runData/toolCalls';
import { type Carried, hiddenErrorsOf } from './carried';
import { encodeResult, filesIn, itemListsIn, storedError } from './results';

/* Reads how a step has ended from what it has returned or thrown. */

/** `output` is undefined if the step has thrown. */
export interface Ending {
  readonly output?: unknown;
  readonly error?: unknown;
}

export interface Outcome extends Ending {
  readonly items: readonly INodeExecutionData[];
  /** The objects that describe the step's first error, if it has any. */
  readonly firstError: readonly unknown[] | undefined;
  /** Whether it has thrown, or has output nothing but errors. */
  readonly hasFailed: boolean;
}

export function outcomeOf(
  record: ExecutionRecord,
  step: Step,
  node: INode,
  ending: Ending,
): Outcome {
  const { output, error } = ending;
  if (error !== undefined) return { error, items: [], firstError: [error], hasFailed: true };
  const lists = itemListsIn(output);
  if (!lists) {
    const firstError = errorInResponse(node, output);
    return { output, items: [], firstError, hasFailed: firstError !== undefined };
  }
  const items = lists.flat();
  const errors = errorsIn(record, step, node, items);
  // Copy the items, because n8n goes on to change them and to move them between outputs.
  const copy = Array.isArray(output)
    ? lists.map((list) => list.map((item) => item && { ...item }))
    : output;
  const hasFailed = errors.length > 0 && errors.length === items.length;
  return { output: copy, items, firstError: errors[0], hasFailed };
}

/** Returns the objects that describe each of a node's own errors among its items. */
function errorsIn(
  record: ExecutionRecord,
  step: Step,
  node: INode,
  items: readonly INodeExecutionData[],
): (readonly unknown[])[] {
  const [lenient] = lenientNodes([node]);
  if (!lenient) return [];
  const hiddenErrorOf = hiddenErrorsOf(record, step);
  return items.filter(Boolean).flatMap((item) => {
    const { error, json = {} } = item as Partial<INodeExecutionData>;
    if (isAgent(node.type) && wordingsOf('agentStopped').includes(json.output as string))
      return [[json.output]];
    const isOwn = lenient.onError !== 'stopWorkflow' && (error ?? isErrorItem(json));
    const parts = hiddenErrorOf(item) ?? (isOwn ? partsOfError(item) : undefined);
    return parts ? [parts] : [];
  });
}

/** A tool that an agent calls as a function returns its error as text. An MCP client returns nothing else as text. */
function errorInResponse(node: INode, response: unknown): unknown[] | undefined {
  const text = stringIn(response);
  const error = reportedError(text) ?? (kindOf(node) === 'mcpClient' ? text : undefined);
  return error === undefined ? undefined : [error];
}

/**
 * Marks a write whose error leaves open whether it took effect. The task's history cannot tell, because it has only the
 * error that ended the attempt, which may be that of another item or of a later try.
 */
export function noteUncertainty(
  record: ExecutionRecord,
  step: Step,
  node: INode,
  error: readonly unknown[],
): void {
  if (step.effect !== 'write') return;
  if (isServerUnavailable(readRecordedError(record, [...error, { node }], {})))
    step.isUncertain = true;
}

export function failureOf(
  record: ExecutionRecord,
  step: Step,
  node: INode,
  { firstError: error, hasFailed }: Outcome,
): StepFailure | undefined {
  if (!error || !hasFailed) return undefined;
  const read = readRecordedError(record, [...error, { node }], {});
  const onlyQuotes = step.effect === 'local' && !isRunnerFailure(messageOf(error[0]));
  return {
    message: read.message,
    status: read.httpStatus,
    isOfService: isServiceError(read) || undefined,
    wasRefused: wasRefused(read) || undefined,
    onlyQuotes: onlyQuotes || undefined,
    stops: kindOf(node) === 'stopAndError' || undefined,
  };
}

/** Returns the fields of a step that cost time to compute. */
export function describeOutcome(
  { output, error, firstError }: Outcome,
  carried: Carried | undefined,
  delivery: string,
  isOwnFile?: (id: string) => boolean,
): Pick<Step, 'result' | 'outputs' | 'files'> {
  const lists = itemListsIn(output) ?? [];
  const files = filesIn(lists.flat(), isOwnFile);
  const outputs = lists.flatMap((items, at) => (items.length > 0 ? at : []));
  return {
    result: encodeResult(
      { output, error: error === undefined ? undefined : storedError(error), carried },
      delivery,
    ),
    // n8n moves error items to the error output, and passes on the input of a node that has thrown.
    outputs: firstError ? [...new Set([0, ...outputs, Math.max(1, lists.length)])] : outputs,
    files: files.length > 0 ? files : undefined,
  };
}

/** Whether an output asks n8n to call an agent's tools. */
export const isTurn = (output: unknown): true | undefined =>
  Array.isArray(fieldsIn(output).actions) || undefined;

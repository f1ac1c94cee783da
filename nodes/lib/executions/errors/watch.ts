import type { IExecuteFunctions, INode, INodeExecutionData, INodeType } from 'n8n-workflow';

import {
  fieldsIn,
  getOrInsert,
  messageOf,
  perObject,
  type TaskData,
} from '../../../../src/internal';
import { isRunnerFailure } from '../../n8nInternals/access/n8nTexts';
import { safely } from '../../n8nInternals/access/safely';
import { withExecute } from '../../n8nInternals/access/withExecute';
import { flowContextOf } from '../../n8nInternals/otherExecutions/executionRecord';
import { errorsWith, recordOf } from '../../n8nInternals/runData/nodeRuns';
import {
  hasNoData,
  isErrorItem,
  messageIn,
  partsOfError,
  returnedErrorsIn,
  storeReturnedErrors,
} from '../../n8nInternals/runData/ownErrors';
import { executionKey } from '../../n8nInternals/runningExecution/execution';
import { FailedRequests } from '../../n8nInternals/runningExecution/failedRequests';
import type { FailedCall } from '../../n8nInternals/runningExecution/lifecycle';
import { replaceNodeTypes } from '../../n8nInternals/runningExecution/nodeTypes';
import { DIAGNOSIS, diagnosisOf, readRunError } from '../runError';
import { callsWorkflow } from '../unmetered/paidNodes';
import { isCode, kindOf } from '../workflowGraph';
import {
  addNote,
  callerNotes,
  ERROR_NOTES,
  type ErrorNote,
  findNote,
  MAX_NOTES,
  notesIn,
} from './notes';
import { taskDataIn } from './recorded';

/*
 * Classifies an error in the node in which it happens. n8n records only a copy of an error, without its `cause`: the
 * response's headers and body, or the driver's code. A node that continues after an error keeps even less.
 */

const watched = new WeakSet<object>();

/**
 * Watches the nodes that this execution runs from now on. Call it before other code wraps the node types, so that it
 * sees the nodes' own errors.
 *
 * @param inherited the notes of the execution that has called this sub-workflow
 */
export function watchErrors(context: IExecuteFunctions, inherited?: ErrorNote[]): void {
  const [key, flow] = [executionKey(context), flowContextOf(context)];
  if (!key || !flow || watched.has(key)) return;
  watched.add(key);
  const notes = (flow[ERROR_NOTES] = inherited ?? notesIn(flow) ?? []);
  callerNotes.set(context.getExecutionContext?.() ?? {}, notes);
  replaceNodeTypes(context, watching);
}

/** The listeners of `onRefusal`, by the notes that an execution shares with its sub-workflows. */
const refusalListeners = new WeakMap<ErrorNote[], (node: string) => void>();

/** Calls `listener` after each node run in which a service has refused a request as one too many. */
export function onRefusal(context: IExecuteFunctions, listener: (node: string) => void): void {
  const notes = notesIn(flowContextOf(context));
  if (notes) refusalListeners.set(notes, listener);
}

function reportRefusal(context: IExecuteFunctions): void {
  refusalListeners.get(notesIn(flowContextOf(context)) ?? [])?.(context.getNode().name);
}

/** Keeps the diagnosis of a suspended sub-workflow's error, because n8n resumes the caller with only its message. */
export function noteFailedCall(notes: ErrorNote[], { message: text, error }: FailedCall): void {
  if (!fieldsIn(error)[DIAGNOSIS]) return;
  const read = readRunError(error);
  addNote(notes, { text, message: read.message, diagnosis: diagnosisOf(read) });
}

const watching = perObject((type: INodeType) =>
  withExecute(type, async (context, run) => {
    const requests = new FailedRequests(context);
    try {
      const output = await run();
      if (Array.isArray(output) && context.continueOnFail()) {
        safely(() => new NodeErrors(context, requests).noteOutput(output.flat()));
      }
      return output;
    } catch (error) {
      safely(() => new NodeErrors(context, requests).noteThrown(error));
      throw error;
    } finally {
      if (requests.wasThrottled) safely(() => reportRefusal(context));
    }
  }),
);

interface Output {
  readonly item: INodeExecutionData;
  /** The index of the input item that it derives from, if known. */
  readonly index: number | undefined;
}

/** If a node has not paired an item, pairs it by position, as n8n will after the run. */
const withInputIndexes = (items: readonly INodeExecutionData[], inputCount: number): Output[] =>
  items.map((item, at) => {
    const [pair] = [item?.pairedItem ?? (items.length === inputCount ? at : undefined)].flat();
    return { item, index: typeof pair === 'number' ? pair : pair?.item };
  });

/** The errors of one node run. */
class NodeErrors {
  private readonly notes: ErrorNote[];
  private data: TaskData | undefined;

  constructor(
    private readonly context: IExecuteFunctions,
    private readonly requests: FailedRequests,
  ) {
    this.notes = notesIn(flowContextOf(context)) ?? [];
  }

  noteThrown(error: unknown): void {
    const { message, description, context } = fieldsIn(error);
    if (typeof message !== 'string') return;
    const node = this.context.getNode();
    // n8n rebuilds the error of a sub-workflow from its message.
    const ofCallee = callsWorkflow(node)
      ? (findNote(this.notes, message) ?? findNote(this.notes, description))
      : undefined;
    const note = ofCallee ?? this.read(node, message, [error], fieldsIn(context).itemIndex);
    addNote(this.notes, { ...note, text: message });
    Object.assign(error as object, { [DIAGNOSIS]: note.diagnosis });
  }

  noteOutput(items: readonly INodeExecutionData[]): void {
    const outputs = withInputIndexes(items, this.context.getInputData().length);
    const failed = outputs
      .filter(({ item }) => item?.error ?? isErrorItem(item?.json ?? {}))
      .slice(0, MAX_NOTES);
    if (failed.length === 0) return this.noteConcealed(outputs);
    const node = this.context.getNode();
    const read = new Map<string, ErrorNote>();
    for (const { item, index } of failed) {
      const text = messageIn(item);
      // Without facts of its own, a known message is that of an earlier node or a sub-workflow.
      const hasFacts = typeof item.error === 'object' || !!this.requests.failureOf(index);
      const isNews = hasFacts || !findNote(this.notes, text);
      // Different errors can have the same message. A needless retry is better than a needless dead letter.
      const isSettled = (read.get(text ?? '')?.diagnosis.condition ?? 'ordinary') !== 'ordinary';
      if (text === undefined || !isNews || isSettled) continue;
      read.set(text, this.read(node, text, partsOfError(item), index));
    }
    for (const note of read.values()) addNote(this.notes, note);
  }

  /**
   * Some nodes output no error when they continue after a failed request: Data Table outputs its input, and Coda an empty
   * item. Code is exempt, because its author has handled the failure.
   */
  private noteConcealed(outputs: readonly Output[]): void {
    const flow = flowContextOf(this.context);
    const rejected = outputs.filter(({ index }) => this.requests.failureOf(index)?.isThrown);
    if (!flow || rejected.length === 0) return;
    const node = this.context.getNode();
    if (isCode(node)) return;
    const inputs = new Set(this.context.getInputData().flatMap((item) => [item, item.json]));
    const read = new Map<unknown, ErrorNote>();
    const errors = returnedErrorsIn(flow);
    for (const { item, index } of rejected) {
      const isResult = !inputs.has(item.json) && !hasNoData(item.json);
      if (isResult) continue;
      const error = this.requests.failureOf(index)?.error;
      const note = getOrInsert(read, error, () => this.read(node, '', [error], index));
      errors.set(item, [{ message: note.message, [DIAGNOSIS]: note.diagnosis }]);
    }
    storeReturnedErrors(flow, errors);
  }

  private read(node: INode, text: string, parts: readonly unknown[], index?: unknown): ErrorNote {
    const record = recordOf(this.context);
    const last = this.requests.failureOf(index);
    // Code may have handled the failure of its request, and failed for another reason.
    const isHandled = isCode(node) && !text.startsWith(messageOf(last?.error));
    const request = isHandled ? undefined : last;
    // The errors of sub-nodes, such as a chat model, have no diagnosis. Those of earlier nodes do.
    const inner = record ? errorsWith(record, text).filter((one) => !fieldsIn(one)[DIAGNOSIS]) : [];
    const [first, ...others] = parts;
    const error = readRunError(first, [...others, request?.error, ...inner, { node }], {
      isAuthored: !request && isOfAuthor(node, text, first),
      data: () => (this.data ??= taskDataIn(record, [node.parameters, request?.sent])),
    });
    // Not every service is reached through n8n's request helpers.
    if (error.condition === 'rate_limited' && !callsWorkflow(node))
      this.requests.wasThrottled = true;
    return { text, message: error.message, diagnosis: diagnosisOf(error) };
  }
}

/** Matches the errors of JavaScript and Python themselves, which quote the values that they have failed on. */
const OF_LANGUAGE = /^(Syntax|Type|Range|Reference|URI|Key|JSONDecode)Error\b| is not valid JSON\b/;

/** Whether the workflow's author has written this message. */
function isOfAuthor(node: INode, text: string, error: unknown): boolean {
  if (!isCode(node)) return kindOf(node) === 'stopAndError';
  // The Code node has the error's class in `description`, unless it continues.
  const texts = [String(fieldsIn(error).description), text];
  return !texts.some((each) => OF_LANGUAGE.test(each)) && !isRunnerFailure(text);
}

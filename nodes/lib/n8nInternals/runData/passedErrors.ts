import type {
  INodeExecutionData,
  IPairedItemData,
  IRunExecutionData,
  ITaskMetadata,
} from 'n8n-workflow';

import type { FailedStep } from '../../../../src/internal';
import { noteOf } from './agentNotes';
import { mainRunsOf, type Origins, traceOrigins, union } from './lastOutput';
import { endTimeOf, flowIn, hasEnded, runsIn } from './nodeRuns';
import {
  errorIn,
  isCall,
  isPassedOn,
  itemsOf,
  type LenientNode,
  type NodeRun,
  type ReturnedErrors,
  returnedErrorsIn,
} from './ownErrors';
import { lastFailedCalls } from './toolCalls';

/* Reads from an execution record the errors that the execution went past, and the start items that they belong to. */

export interface PassedError {
  readonly kind: FailedStep['kind'];
  readonly node: string;
  /** The objects that describe the error. */
  readonly error: readonly unknown[];
  readonly place: Place;
}

/** Where in an execution something happened. */
export interface Place {
  /** Unix time in ms. */
  readonly at: number;
  /** The run of the main node that was at work. By default it is found from `at`. */
  readonly run?: NodeRun;
  /** The run's output item, or else the indexes of its input items. By default, all its items are affected. */
  readonly item?: INodeExecutionData;
  readonly inputs?: readonly (number | undefined)[] | undefined;
}

export class PassedErrors {
  private readonly runs: readonly NodeRun[];
  private readonly returned: ReturnedErrors;
  private traced: ReturnType<typeof traceOrigins> | undefined;

  /** @param withFatal also list the error with which the execution has failed */
  constructor(
    private readonly record: IRunExecutionData,
    private readonly lenient: readonly LenientNode[],
    withFatal: boolean,
  ) {
    const { error, lastNodeExecuted: last = '' } = record.resultData;
    const isTool = runsIn(record, last).some((run) => run?.inputOverride);
    this.runs = mainRunsOf(record, withFatal && error && !isTool ? [last] : []);
    this.returned = returnedErrorsIn(flowIn(record));
  }

  /** The items with which the execution started. */
  get starts(): INodeExecutionData[] {
    return this.trigger?.task.data?.main?.[0] ?? [];
  }

  list(): PassedError[] {
    const calls = lastFailedCalls(this.record, this.lenient, (time) => this.runAt(time));
    return [
      ...this.runs.flatMap((run) => this.ofRun(run)),
      ...calls.map(({ node, task, error = [] }): PassedError => {
        const place = { at: endTimeOf(task), inputs: [noteOf(task).item] };
        return { kind: 'tool', node, error, place };
      }),
    ];
  }

  /** Returns the indexes of the start items that a place derives from. They are unknown while its node is running. */
  originsOf({ at, run = this.runAt(at), item, inputs }: Place): Origins {
    const { runs, trigger, starts } = this;
    this.traced ??= traceOrigins(runs, trigger?.node ?? '', new Set(starts.keys()));
    const { origins, handled, inputsOf } = this.traced;
    if (!run) return new Set();
    const all = handled.get(run) ?? new Set();
    if (item) return origins.get(item) ?? all;
    return inputs ? union(inputs.map((index) => inputsOf(run)[index ?? -1] ?? all)) : all;
  }

  private get trigger(): NodeRun | undefined {
    return this.runs.find(({ task }) => task.source.length === 0);
  }

  /**
   * Main nodes run one at a time, but the run of AI Agent 3 covers only its last step. The trigger is skipped, because
   * the kept runs of an earlier attempt have their original times.
   */
  private runAt(time: number): NodeRun | undefined {
    return this.runs.find(({ task }) => endTimeOf(task) >= time && task.source.length > 0);
  }

  private ofRun(run: NodeRun): PassedError[] {
    const { node: name, task } = run;
    const place = { at: endTimeOf(task), run };
    // If a node throws, n8n passes its input to the regular output, even if it has an error output.
    if (task.error) {
      const kind = task.data?.main ? 'continued' : 'after_completion';
      return [{ kind, node: name, error: [task.error], place }];
    }
    const node = this.lenient.find((one) => one.name === name);
    if (!node) return [];
    const errorOutput = new Set(
      node.onError === 'continueErrorOutput' ? task.data?.main?.at(-1) : [],
    );
    // Ignore the errors that a sub-workflow has returned. They are already listed for the nodes that failed inside it.
    const returned = isCall(node.type) ? returnedErrorsIn() : this.returned;
    return itemsOf(run).flatMap((item): PassedError | [] => {
      const error = errorIn(item, run, node, returned);
      if (!error || isPassedOn(item, error, node, this.runs, this.lenient)) return [];
      const kind = errorOutput.has(item) ? 'error_output' : 'continued';
      return { kind, node: name, error, place: { ...place, item } };
    });
  }
}

/** One call of a sub-workflow. */
export interface Call {
  readonly node: string;
  /** When it returned, as Unix time in ms. */
  readonly at: number;
  /** For each item that it got, the index of the main node's input item, if known. Unset if it got the whole input. */
  readonly inputs?: readonly (number | undefined)[] | undefined;
}

export const inputIndexOf = ({ pairedItem }: INodeExecutionData): number | undefined =>
  (pairedItem as Partial<IPairedItemData> | undefined)?.item;

/** Returns the calls that the record links to, by the ID of the sub-workflow's execution. */
export function linkedCalls({ resultData, executionData }: IRunExecutionData): Map<string, Call> {
  const calls = new Map<string, Call>();
  for (const [node, tasks] of Object.entries(resultData.runData)) {
    for (const [index, task] of tasks.entries()) {
      // n8n moves the metadata that a node has set to its run only when the execution ends.
      const metadata = { ...task?.metadata, ...executionData?.metadata?.[node]?.[index] };
      if (!hasEnded(task) || !(metadata.subExecution ?? metadata.subExecutionsCount)) continue;
      const add = (link: ITaskMetadata | undefined, inputs: Call['inputs']) => {
        const id = link?.subExecution?.executionId;
        if (id) calls.set(id, { node, at: endTimeOf(task), inputs });
      };
      for (const item of itemsOf({ node, index, task })) add(item.metadata, [inputIndexOf(item)]);
      add(metadata, task.data?.main ? undefined : [noteOf(task).item]);
    }
  }
  return calls;
}

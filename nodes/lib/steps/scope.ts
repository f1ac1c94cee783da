import { AsyncLocalStorage } from 'node:async_hooks';

import type { IExecuteFunctions } from 'n8n-workflow';

import type { Step } from '../../../src/internal';
import { backdateRuns } from '../n8nInternals/resuming/keptRuns';
import type { ExecutionRecord } from '../n8nInternals/otherExecutions/executionRecord';
import { graphOf, recordOf } from '../n8nInternals/runData/nodeRuns';
import type { Attempt } from './attempt';
import { StepWorkflow } from './stepWorkflow';

/** An execution's place in the journal. It is plain data, so that it survives a Wait node. */
export interface Position {
  /** The ID of the step that has called this sub-workflow, or `ROOT`. */
  readonly parent: number;
  /** Whether that step's node is safe to repeat. */
  readonly isRepeatable: boolean;
  /** How often Loop Over Items has run. */
  pass: number;
}

/** The part of an attempt that runs in one execution. */
export class Scope {
  readonly workflow: StepWorkflow;
  readonly execution: string;
  readonly record: ExecutionRecord;
  /** The workflow's name, if it is a sub-workflow. */
  readonly name: string | undefined;
  readonly backdate: ReturnType<typeof backdateRuns>;
  /** The step of the node that n8n has run last, and its entry on n8n's stack. Retry On Fail runs an entry again. */
  previous: { readonly entry: object; readonly step: Step; readonly wasKept: boolean } | undefined;
  /** The step that had suspended this execution, if its node runs again to collect its results. */
  resumed: Step | undefined;

  constructor(
    context: IExecuteFunctions,
    readonly attempt: Attempt,
    readonly position: Position,
    /** Whether this execution has read the journal itself, instead of sharing its caller's. */
    readonly ownsAttempt = false,
  ) {
    const { repeatable, follows } = attempt.settings;
    const { isRepeatable, parent } = position;
    this.workflow = new StepWorkflow(graphOf(context), { repeatable, follows, isRepeatable });
    this.execution = context.getExecutionId();
    this.record = recordOf(context) as ExecutionRecord;
    this.name = parent ? context.getWorkflow().name : undefined;
    this.backdate = backdateRuns(context);
  }
}

/** A step that is running, and that can have steps below it. */
export interface Caller {
  readonly scope: Scope;
  readonly step: Step;
  /** Whether it has started a sub-workflow before. Call n8n Workflow Tool implements Retry On Fail itself. */
  hasCalled?: boolean;
}

/** n8n runs an agent's tools and a node's sub-workflows within the asynchronous context of that node. */
export const callers = new AsyncLocalStorage<Caller>();

import type { IExecuteFunctions, INode } from 'n8n-workflow';

import type { Effect, Step, StepPlace } from '../../../src/internal';
import type { Scope } from './scope';

/** A node that n8n has started. */
export interface NodeCall {
  readonly scope: Scope;
  readonly context: IExecuteFunctions;
  readonly node: INode;
}

/** A step that is about to run. */
export interface StepCall extends NodeCall {
  readonly place: StepPlace;
  readonly effect: Effect;
  /** The step of an earlier attempt, or of the previous try of Retry On Fail. */
  readonly earlier: Step | undefined;
  /** The number of input items of a node. */
  readonly inputs?: number | undefined;
  /** Whether it can call tools or sub-workflows. */
  readonly hasParts: boolean;
  /** Called once the step is known, before it runs or returns its recorded result. */
  onStep?(step: Step, isKept: boolean): void;
  run(step: Step): Promise<unknown>;
}

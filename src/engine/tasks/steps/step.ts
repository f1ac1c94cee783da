/**
 * What it would mean to run a step again.
 *
 * | effect | the step | examples |
 * |---|---|---|
 * | always | keeps state in its execution or acts on the attempt, so it runs in every attempt | Loop Over Items, Task: Fail |
 * | local | calls no service | Set, If |
 * | permit | gets something that ends with the attempt | Wait for Capacity |
 * | report | records the cost of the step before it | Report Usage |
 * | read | changes nothing | HTTP GET |
 * | llm | is paid for, and the response cache covers its requests | AI Agent |
 * | call | has no effect other than that of the steps below it | Execute Sub-workflow |
 * | send | is a write that is deduplicated by its content | Dispatch |
 * | write | changes something, or is unknown | Send Email |
 */
export type Effect =
  'always' | 'local' | 'permit' | 'report' | 'read' | 'llm' | 'call' | 'send' | 'write';

/**
 * What the current attempt does when it reaches a step of an earlier attempt.
 *
 * | use | the step |
 * |---|---|
 * | fixed | returns its recorded output, because a finished write may depend on it |
 * | keep | returns its recorded output, unless an earlier step has had another output this time |
 * | check | runs again, and is compared with its recorded output |
 * | redo | is like `check`, but comes before a finished write |
 * | enter | runs again, so that the steps below it are reached |
 * | retry | has failed, and runs again. The steps below it have their own use |
 */
export type Use = 'fixed' | 'keep' | 'check' | 'redo' | 'enter' | 'retry';

/** One run of a node, or a part of that run. Steps are stored as JSON. */
export interface Step {
  /** The step's position in the order in which the task's steps have started and ended. */
  readonly id: number;
  /** The ID of the step within which this step runs, or `ROOT`. */
  readonly parent: number;
  /**
   * - `node`: a node that n8n's engine runs, in the task's workflow or in the sub-workflow of `parent`
   * - `tool`: a tool that an agent calls within its own run
   * - `item`: the requests for one input item, or its call of a sub-workflow
   */
  readonly kind: 'node' | 'tool' | 'item';
  /** The node's name. */
  node: string;
  readonly nodeId: string;
  readonly type: string;
  /** The name of the sub-workflow that has the node. */
  readonly workflow?: string | undefined;
  /** The ID of the sub-workflow that the step has called last. */
  callee?: string | undefined;
  /** For a node, the IDs of the nodes that its input came from. Otherwise a digest of the input. */
  readonly source: string;
  /** How often Loop Over Items had run in the same execution. */
  readonly pass: number;
  /** The number of input items, if known. */
  inputs?: number | undefined;
  /** A digest of the node's settings, or '' if they are unknown. */
  definition?: string | undefined;
  effect: Effect;
  /** A step has also `failed` if it has output nothing but its own errors. */
  state: 'started' | 'waiting' | 'done' | 'failed';
  /** The position of its end, in the order of `id`. */
  end?: number | undefined;
  /** When it started, as Unix time in ms by n8n's clock. */
  at: number;
  ms?: number | undefined;
  execution: string;
  /** Its output or error, in a format that only the nodes read. */
  result?: string | undefined;
  /** The indexes of the outputs that have items. */
  outputs?: readonly number[] | undefined;
  /** The IDs that n8n's storage has given the files in the output. */
  files?: readonly string[] | undefined;
  failure?: StepFailure | undefined;
  /** Whether the output asks n8n to call an agent's tools, after which the agent runs again. */
  isTurn?: true | undefined;
  /** Whether this write has once ended in a way that leaves open if it took effect. */
  isUncertain?: true | undefined;
  /** Whether an item has finished whose response was too large to record. */
  hasUnrecordedItems?: true | undefined;
  /** Whether n8n has deleted one of `files`. */
  hasLostFile?: true | undefined;
  /** Whether this step, or one below it, is a finished write. Set by `planSteps`. */
  wrote?: boolean | undefined;
  /** Unset once the current attempt has reached the step. */
  use?: Use | undefined;
}

export interface StepFailure {
  readonly message: string;
  readonly status?: number | undefined;
  /** Whether the node calls no service, and its task runner has not failed either. */
  readonly onlyQuotes?: true | undefined;
  /** Whether the failure is a service error. `message` and `status` are not enough to tell, as for an SMTP reply. */
  readonly isOfService?: true | undefined;
  /** Whether the request is known to be over: see `wasRefused`. */
  readonly wasRefused?: true | undefined;
  /** Whether the node is Stop and Error. */
  readonly stops?: true | undefined;
}

export const ROOT = 0;

export const isWrite = (effect: Effect): boolean => effect === 'write' || effect === 'send';

export const isFinishedWrite = ({ effect, state }: Step): boolean =>
  isWrite(effect) && state === 'done';

export const hasEnded = ({ state }: Step): boolean => state === 'done' || state === 'failed';

export const isKept = ({ use }: Step): boolean => use === 'fixed' || use === 'keep';

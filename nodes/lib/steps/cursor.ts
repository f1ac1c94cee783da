import type { IExecuteFunctions } from 'n8n-workflow';

import { sha256, type Step } from '../../../src/internal';
import { isSignatureOf, signatureOf } from '../metering/planSignature';
import { flowContextOf } from '../n8nInternals/otherExecutions/executionRecord';
import { beforeSavingSuspension } from '../n8nInternals/runningExecution/execution';
import type { AttemptSettings } from './attempt';
import type { Position, Scope } from './scope';

/*
 * A suspended execution may resume in another process, so its flow context says where it is in the journal. The cursor
 * names a credential, and is therefore signed like a metering plan.
 */

const CURSOR = 'agentSwarmSteps';

export interface Cursor {
  readonly settings: AttemptSettings;
  readonly position: Position;
  /** The ID of the step that waits. Undefined if the execution was suspended between two nodes. */
  readonly waiting?: number;
  /** See `Attempt.readmittable`. */
  readonly readmittable: readonly string[];
}

const digestOf = (cursor: Cursor): string => sha256(JSON.stringify([CURSOR, cursor]));

export function leaveCursor(
  context: IExecuteFunctions,
  { attempt, position }: Scope,
  waiting?: Step,
): void {
  const flow = flowContextOf(context);
  // Copy the data, because a saved execution has it as JSON.
  const text = JSON.stringify({
    settings: attempt.settings,
    position,
    waiting: waiting?.id,
    readmittable: [...attempt.readmittable],
  });
  const cursor = JSON.parse(text) as Cursor;
  if (flow) flow[CURSOR] = { cursor, signature: signatureOf(context, digestOf(cursor)) };
}

/** Stores the journal and a cursor if n8n suspends the execution between two nodes, where no step waits. */
export function followSuspension(context: IExecuteFunctions, scope: Scope): void {
  beforeSavingSuspension(context, async () => {
    leaveCursor(context, scope);
    await scope.attempt.journal.save();
  });
}

/** Removes the cursor from the flow context. Returns it if this very execution has left it. */
export function takeCursor(context: IExecuteFunctions): Cursor | undefined {
  const flow = flowContextOf(context) ?? {};
  const { cursor, signature } = (flow[CURSOR] ?? {}) as { cursor?: Cursor; signature?: string };
  Reflect.deleteProperty(flow, CURSOR);
  return cursor && isSignatureOf(context, digestOf(cursor), signature) ? cursor : undefined;
}

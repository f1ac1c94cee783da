import type { IExecuteFunctions } from 'n8n-workflow';

import { messageOf, type RunError } from '../../../src/internal';
import { flowContextOf } from '../n8nInternals/otherExecutions/executionRecord';

/*
 * Remembers each task's latest result that failed Result Schema validation. The task does not fail until the execution
 * ends, because an agent or the node's error branch may still report a valid result. The list is in the flow context, so
 * that it survives a Wait node.
 */

const REFUSALS = 'agentSwarmRefusedResults';

export const INVALID_RESULT = 'InvalidResult';

export interface Refusal {
  readonly delivery: string;
  /** When the result was rejected, as Unix time in ms. */
  readonly at: number;
  readonly error: RunError;
}

export const refusalsIn = (flow: Readonly<Record<string, unknown>> = {}): readonly Refusal[] =>
  (flow[REFUSALS] as Refusal[] | undefined) ?? [];

export function refuseResult(
  context: Pick<IExecuteFunctions, 'getNode'>,
  delivery: string,
  cause: unknown,
): Refusal {
  const error = { name: INVALID_RESULT, message: messageOf(cause), node: context.getNode().name };
  const refusal = { delivery, at: Date.now(), error };
  addRefusal(context, refusal);
  return refusal;
}

export function addRefusal(context: object, refusal: Refusal): void {
  const flow = flowContextOf(context) ?? {};
  const others = refusalsIn(flow).filter(({ delivery }) => delivery !== refusal.delivery);
  flow[REFUSALS] = [...others, refusal];
}

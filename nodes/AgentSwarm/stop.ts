import type { IExecuteFunctions } from 'n8n-workflow';

import { type Stop, STOP_WARNINGS, type StopState } from '../../src/internal';
import { readCalls } from '../lib/executions/calls';
import { hintOnce } from '../lib/forms/hints';
import { behaviourOf } from '../lib/forms/versions';

/** Returns what the Stop Execution field means for this node. */
export async function readStop(context: IExecuteFunctions, isOn: boolean): Promise<Stop> {
  if (!isOn) return { kind: 'none' };
  if (!behaviourOf(context.getNode()).cancelEndsExecution) return { kind: 'abort_requests' };
  return { kind: 'end_executions', spared: (await readCalls(context)).executions };
}

/** Returns the output field for a stop, and warns if the execution may continue. */
export function reportStop(
  context: IExecuteFunctions,
  stop: StopState | undefined,
): { stop?: StopState } {
  const warning = stop && STOP_WARNINGS[stop];
  if (warning) hintOnce(context, warning, 'warning');
  return stop ? { stop } : {};
}

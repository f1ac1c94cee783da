import { createHmac } from 'node:crypto';

import type { IExecuteFunctions } from 'n8n-workflow';

import { sha256 } from '../../../src/internal';
import type { MeteringPlan } from '../executions/meteringPlan';
import { flowContextOf } from '../n8nInternals/otherExecutions/executionRecord';
import { signingSecretOf } from '../n8nInternals/runningExecution/lifecycle';

/*
 * A resumed execution reads the credential that its saved plan names, even if its workflow has no access to that
 * credential. Nodes can write to the flow context, so the plan is signed for the one execution that received it.
 */

const SIGNATURE = 'agentSwarmMeteringSignature';

/** Hashes the parts of a plan that decide who pays, how much, and through which credential. */
export const digestOf = ({ source, tasks, prices, timeZone }: MeteringPlan): string =>
  sha256(JSON.stringify([source, tasks, prices, timeZone]));

/** Signs a digest for this execution alone. */
export function signatureOf(context: IExecuteFunctions, digest: string): string | undefined {
  const secret = signingSecretOf(context);
  // Unlike the execution ID, the creation time stays the same in a manual retry.
  const execution = [context.getWorkflow().id, context.getExecutionContext()?.establishedAt];
  const text = JSON.stringify([SIGNATURE, digest, ...execution]);
  return secret && createHmac('sha256', secret).update(text).digest('base64url');
}

export function signPlan(context: IExecuteFunctions, digest: string): void {
  const flow = flowContextOf(context);
  if (flow) flow[SIGNATURE] = signatureOf(context, digest);
}

export const isSigned = (context: IExecuteFunctions, plan: MeteringPlan): boolean =>
  isSignatureOf(context, digestOf(plan), flowContextOf(context)?.[SIGNATURE]);

export function isSignatureOf(context: IExecuteFunctions, digest: string, given: unknown): boolean {
  const expected = signatureOf(context, digest);
  // Compare hashes, so that the time of the comparison reveals nothing.
  return !!expected && sha256(expected) === sha256(String(given));
}

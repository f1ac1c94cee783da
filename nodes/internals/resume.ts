import { Agent as HttpAgent, request as httpRequest } from 'node:http';
import { Agent as HttpsAgent, request as httpsRequest } from 'node:https';

import type {
  INodeExecutionData,
  ITriggerFunctions,
  IWebhookFunctions,
  IWebhookResponseData,
} from 'n8n-workflow';

import {
  messageOf,
  type Readiness,
  RejectedError,
  UnavailableError,
  type WaitingExecution,
} from '../../src';
import { nodeError } from '../shared/errors';
import { additionalData, undeclared } from './context';
import type { Environment } from './environment';
import { isRecordOf } from './executionRecord';
import { ownUrl, servesWaitingExecutions } from './ownAddress';
import { describeMissing, REMEDY, reportMissing } from './report';
import { isTimerArmed } from './resumeTimer';

/* Resumes an execution that waits at Run in Parallel, through the URL that n8n has for Wait nodes. */

/**
 * Reads from n8n's database whether a resume request is due. n8n logs an error for a request to a running execution,
 * and before 2.14 it would resume any execution with this ID.
 */
export async function readinessOf(
  context: ITriggerFunctions,
  waiting: WaitingExecution,
): Promise<Readiness> {
  const { getRunExecutionData } = additionalData(context);
  if (!getRunExecutionData) return 'ready';
  const record = await getRunExecutionData(waiting.execution);
  if (!record || !isRecordOf(record, waiting)) return 'foreign';
  const { waitTill, resultData, executionData } = record;
  const isAtNode = executionData?.nodeExecutionStack[0]?.node.id === waiting.node;
  return waitTill && isAtNode && !resultData.error && !isTimerArmed(record) ? 'ready' : 'not_ready';
}

/**
 * The address at which n8n continues an execution. It comes from the settings of this process alone: what a message or
 * Redis contains may name an execution, but never a server.
 *
 * @param publicUrl where n8n says that others reach its waiting executions
 */
export function resumeUrl(
  { execution, node, secret }: WaitingExecution,
  publicUrl: string | undefined,
  env: Environment = process.env,
): { readonly url: URL; readonly isOwn: boolean } {
  const isOwn = servesWaitingExecutions(env) || publicUrl === undefined;
  const base = isOwn ? ownUrl(env) : publicUrl.replace(/(?<!\/)\/+$/, '');
  const path = [execution, node].map(encodeURIComponent).join('/');
  const url = new URL(`${base}/${path}`);
  if (secret !== undefined) url.searchParams.set('signature', secret);
  return { url, isOwn };
}

/** Longest wait for an answer, ms. */
const RESPONSE_TIMEOUT_MS = 10_000;

const OWN_HINT =
  "n8n's main process must be able to reach its own port: check local firewall rules, and whether n8n is overloaded or at its concurrency limit.";
const PUBLIC_HINT =
  'With N8N_DISABLE_PRODUCTION_MAIN_PROCESS, N8N_WEBHOOK_URL must lead from the main process to the webhook processes, without HTTP_PROXY and without a login.';

/**
 * Lets n8n run the waiting node again. Errors name the URL without its secret.
 *
 * @throws UnavailableError when n8n cannot be reached; RejectedError when it refuses
 */
export async function resumeExecution(
  context: ITriggerFunctions,
  waiting: WaitingExecution,
): Promise<void> {
  const { url, isOwn } = resumeUrl(waiting, additionalData(context).webhookWaitingBaseUrl);
  const [where, hint] = [`${url.origin}${url.pathname}`, isOwn ? OWN_HINT : PUBLIC_HINT];
  const status = await post(url, isOwn).catch((error: unknown) => {
    const isTimeout = (error as Error).name === 'AbortError';
    const reason = isTimeout ? `no response in ${RESPONSE_TIMEOUT_MS / 1000} s` : messageOf(error);
    throw new UnavailableError('unreachable', `The request to ${where} failed: ${reason}`, hint);
  });
  // 409: the execution has been resumed or has ended in the meantime.
  if (status < 300 || status === 409) return;
  throw new RejectedError('not_found', `n8n returned ${status} at ${where}`, hint);
}

async function post(url: URL, isOwn: boolean): Promise<number> {
  const [request, Agent] =
    url.protocol === 'https:' ? [httpsRequest, HttpsAgent] : [httpRequest, HttpAgent];
  return await new Promise((resolve, reject) => {
    request(url, {
      method: 'POST',
      // n8n's global agents would send the request and its secret to HTTP_PROXY. `agent: false` uses their class, too.
      agent: new Agent(),
      signal: AbortSignal.timeout(RESPONSE_TIMEOUT_MS),
      // The certificate of this process names its public host.
      rejectUnauthorized: !isOwn,
    })
      .on('error', reject)
      .on('response', (response) => {
        response.resume();
        resolve(response.statusCode ?? 0);
      })
      .end();
  });
}

/**
 * Answers n8n's call that continues an execution. n8n would now skip the node and pass on what this returns, paired
 * with its input by number. Instead the node runs again with its own input: it takes the results, or waits again if
 * somebody else has called. If the top of the stack is the placeholder of `resumeTimer.ts`, that has no input and is
 * skipped.
 *
 * @throws NodeOperationError when the node is not disabled yet. n8n may then disable it later or on a copy, and its input
 *   would pass on as if it were the results
 */
export function runAgain(context: IWebhookFunctions): IWebhookResponseData {
  const next = undeclared(context).runExecutionData?.executionData?.nodeExecutionStack[0];
  if (next?.node.disabled !== true) {
    const missing = next ? 'resume_node' : 'execution_record';
    reportMissing(context, missing);
    throw nodeError(context.getNode(), {
      message: `Run in Parallel cannot continue with its results. ${describeMissing(missing)}`,
      description: REMEDY,
    });
  }
  next.node.disabled = false;
  return { workflowData: next.data.main as INodeExecutionData[][] };
}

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
} from '../../../../src/internal';
import { nodeError } from '../../forms/errors';
import { additionalData, undeclared } from '../access/context';
import type { Environment } from '../access/environment';
import { describeMissing, REMEDY, reportMissing } from '../access/report';
import { ownUrl, servesWaitingExecutions } from '../instance/ownAddress';
import { glanceAt } from '../otherExecutions/callChain';
import { isRecordOf } from '../otherExecutions/executionRecord';
import { isTimerArmed } from './resumeTimer';

/*
 * Resumes an execution that is suspended at Run in Parallel, using the webhook URL that n8n provides for Wait nodes.
 */

const SHARED_PATH = 'run-in-parallel';

/**
 * The path of the resume webhook. It names the node, so that a late request cannot resume the execution while it waits at
 * another node. In combined binary mode, n8n 2.40's expression engine throws for any variable outside an execution. All
 * Run in Parallel nodes then share a path, which is safe because a node that is resumed too early suspends again.
 */
export const RESUME_PATH = `={{ (() => { try { return $nodeId; } catch (error) { return '${SHARED_PATH}'; } })() }}`;

/**
 * Checks in n8n's database whether the execution is ready to be resumed. Without this check, a resume request could
 * reach a running execution, for which n8n logs an error. Before n8n 2.14, it could also resume an unrelated execution
 * with the same ID.
 */
export async function checkReadiness(
  context: ITriggerFunctions,
  waiting: WaitingExecution,
): Promise<Readiness> {
  const { getRunExecutionData } = additionalData(context);
  if (!getRunExecutionData) return 'ready';
  const glance = await glanceAt(waiting);
  if (glance === 'running') return 'foreign';
  if (glance)
    return isTimerArmed({ waitTill: new Date(waiting.wakeAt ?? NaN) }) ? 'not_ready' : 'ready';
  const record = await getRunExecutionData(waiting.execution);
  if (!record || !isRecordOf(record, waiting)) return 'foreign';
  const { waitTill, resultData, executionData } = record;
  const isAtNode = executionData?.nodeExecutionStack[0]?.node.id === waiting.node;
  return waitTill && isAtNode && !resultData.error && !isTimerArmed(record) ? 'ready' : 'not_ready';
}

/**
 * Builds the URL that resumes an execution. For security, the host comes only from this process's settings: data from a
 * message or from Redis can select an execution, but never a server.
 *
 * @param publicUrl n8n's public base URL for waiting executions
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

const CONNECT_TIMEOUT_MS = 10_000;
/** n8n loads the execution's record before it responds, which takes many seconds for a long list. */
const RESPONSE_TIMEOUT_MS = 120_000;

const OWN_HINT =
  "n8n's main process must be able to reach its own port: check local firewall rules, and whether n8n is overloaded or at its concurrency limit.";
const PUBLIC_HINT =
  'With N8N_DISABLE_PRODUCTION_MAIN_PROCESS, N8N_WEBHOOK_URL must lead from the main process to the webhook processes, without HTTP_PROXY and without a login.';

/**
 * Sends the request that makes n8n rerun the waiting node. Error messages include the URL, but not its secret.
 *
 * @throws UnavailableError if n8n cannot be reached
 * @throws RejectedError if n8n rejects the request
 */
export async function resumeExecution(
  context: ITriggerFunctions,
  waiting: WaitingExecution,
): Promise<void> {
  const { webhookWaitingBaseUrl: publicUrl } = additionalData(context);
  const { url, isOwn } = resumeUrl(waiting, publicUrl);
  const [where, hint] = [`${url.origin}${url.pathname}`, isOwn ? OWN_HINT : PUBLIC_HINT];
  const request = (to: URL) =>
    post(to, isOwn).catch((error: unknown) => {
      const isTimeout = (error as Error).name === 'AbortError';
      const reason = isTimeout
        ? `no response in ${RESPONSE_TIMEOUT_MS / 1000} s`
        : messageOf(error);
      throw new UnavailableError('unreachable', `The request to ${where} failed: ${reason}`, hint);
    });
  let status = await request(url);
  if (status === 404)
    status = await request(resumeUrl({ ...waiting, node: SHARED_PATH }, publicUrl).url);
  // 409: the execution has been resumed or has ended in the meantime.
  if (status < 300 || status === 409) return;
  throw new RejectedError('not_found', `n8n returned ${status} at ${where}`, hint);
}

async function post(url: URL, isOwn: boolean): Promise<number> {
  const [request, Agent] =
    url.protocol === 'https:' ? [httpsRequest, HttpsAgent] : [httpRequest, HttpAgent];
  return await new Promise((resolve, reject) => {
    const sent = request(url, {
      method: 'POST',
      // Use a plain agent: n8n's global agents would send the request, including its secret, through HTTP_PROXY.
      // `agent: false` is not enough, because it instantiates the global agent's class.
      agent: new Agent(),
      signal: AbortSignal.timeout(RESPONSE_TIMEOUT_MS),
      // Skip TLS verification when n8n calls itself: its certificate is issued for the public host name, not for the
      // local address.
      rejectUnauthorized: !isOwn,
      timeout: CONNECT_TIMEOUT_MS,
    });
    sent
      .on('timeout', () => {
        if (sent.socket?.connecting)
          sent.destroy(new Error(`no connection in ${CONNECT_TIMEOUT_MS / 1000} s`));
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
 * Handles the webhook that resumes an execution, and makes the waiting node run again with its original input. The node
 * then collects its results, or suspends again if they are not ready.
 *
 * By default, n8n disables the waiting node and uses the webhook's return value as the node's output. This function
 * re-enables the node.
 *
 * `resumeTimer.ts` may have put a placeholder on top of n8n's execution stack. That is harmless: the placeholder has no
 * input, so n8n skips it.
 *
 * @throws NodeOperationError if n8n has not disabled the node yet. If n8n disabled it later, the node would output its
 *   input instead of its results.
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

import { Agent as HttpAgent, request as httpRequest } from 'node:http';
import { Agent as HttpsAgent, request as httpsRequest } from 'node:https';

import type {
  INodeExecutionData,
  ITriggerFunctions,
  IWebhookFunctions,
  IWebhookResponseData,
} from 'n8n-workflow';

import type { WaitingExecution } from '../../src';
import { nodeError } from '../shared/errors';
import { additionalData, undeclared } from './context';
import { type Environment, n8nSetting } from './environment';
import { describeMissing, REMEDY, reportMissing } from './report';

/* Resumes an execution that waits at Run in Parallel, through the URL that n8n has for Wait nodes. */

const isOn = (value = ''): boolean => ['true', '1'].includes(value.toLowerCase());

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
  // This process does not continue executions then: those do that answer to the public address.
  const isOwn =
    !isOn(n8nSetting('N8N_DISABLE_PRODUCTION_MAIN_PROCESS', env)) || publicUrl === undefined;
  const base = isOwn ? ownUrl(env) : publicUrl;
  const path = [execution, node].map(encodeURIComponent).join('/');
  const url = new URL(`${base.replace(/\/+$/, '')}/${path}`);
  if (secret !== undefined) url.searchParams.set('signature', secret);
  return { url, isOwn };
}

/** Not the public address: a proxy before it may ask for a login, or be out of reach from here. */
function ownUrl(env: Environment): string {
  const hasTls =
    n8nSetting('N8N_PROTOCOL', env) === 'https' &&
    n8nSetting('N8N_SSL_KEY', env) &&
    n8nSetting('N8N_SSL_CERT', env);
  const listensOn = n8nSetting('N8N_LISTEN_ADDRESS', env) ?? '::';
  const address = ['::', '0.0.0.0', ''].includes(listensOn) ? '127.0.0.1' : listensOn;
  const host = address.includes(':') ? `[${address}]` : address;
  const path = n8nSetting('N8N_ENDPOINT_WEBHOOK_WAIT', env) ?? 'webhook-waiting';
  return `${hasTls ? 'https' : 'http'}://${host}:${n8nSetting('N8N_PORT', env) ?? '5678'}/${path}`;
}

/** Longest wait for an answer, ms. */
const RESPONSE_TIMEOUT_MS = 10_000;

/** Lets n8n run the node again that waits. @throws Error when n8n cannot be reached, or does not know the execution */
export async function resumeExecution(
  context: ITriggerFunctions,
  waiting: WaitingExecution,
): Promise<void> {
  const { url, isOwn } = resumeUrl(waiting, additionalData(context).webhookWaitingBaseUrl);
  const status = await post(url, isOwn);
  // 409: it runs already, has ended, or n8n has not stored yet that it waits.
  if (status < 300 || status === 409) return;
  throw new Error(`n8n answered ${status} at ${url.origin}${url.pathname}`);
}

async function post(url: URL, isOwn: boolean): Promise<number> {
  const [request, Agent] =
    url.protocol === 'https:' ? [httpsRequest, HttpsAgent] : [httpRequest, HttpAgent];
  return await new Promise((resolve, reject) => {
    request(url, {
      method: 'POST',
      // n8n's global agents would send the request and its secret to HTTP_PROXY. `agent: false` uses their class, too.
      ...(isOwn && { agent: new Agent() }),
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
 * somebody else has called.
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

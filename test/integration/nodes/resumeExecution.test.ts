import http from 'node:http';
import { createServer } from 'node:https';
import type { AddressInfo } from 'node:net';

import type { ITriggerFunctions } from 'n8n-workflow';

import { resumeExecution } from '../../../nodes/lib/n8nInternals/resuming/resume';
import { newAuthority } from '../../support/network/authority';
import { listenOnLoopback } from '../../support/process/loopback';

test("a resume request over local HTTPS accepts a certificate issued for n8n's public host name", async () => {
  const authority = await newAuthority();
  const own = await authority.issue('n8n.example.com', 'DNS:n8n.example.com');
  const asked: string[] = [];
  const answers = [200, 409, 404, 404];
  const server = createServer({ cert: own.cert, key: own.key }, (request, response) => {
    asked.push(`${request.method} ${request.url}`);
    response.writeHead(answers.shift() ?? 500).end('{}');
  });
  await new Promise<void>((listening) => server.listen(0, '127.0.0.1', listening));
  const port = String((server.address() as AddressInfo).port);
  jest.replaceProperty(process, 'env', {
    ...process.env,
    N8N_PORT: port,
    N8N_PROTOCOL: 'https',
    N8N_SSL_KEY: own.keyPath,
    N8N_SSL_CERT: own.certPath,
  });
  const resume = () =>
    resumeExecution({} as ITriggerFunctions, { execution: '17', node: 'a1', secret: 'f00d' });
  try {
    await resume();
    await resume();
    await expect(resume()).rejects.toThrow(
      `n8n returned 404 at https://127.0.0.1:${port}/webhook-waiting/17/a1`,
    );
    expect(asked).toEqual(
      ['a1', 'a1', 'a1', 'run-in-parallel'].map(
        (path) => `POST /webhook-waiting/17/${path}?signature=f00d`,
      ),
    );
  } finally {
    jest.restoreAllMocks();
    server.closeAllConnections();
    server.close();
    await authority.remove();
  }
});

const WAITING = { execution: '17', node: 'a1', secret: 'f00d' };

describe('resuming an execution when n8n has separate webhook processes', () => {
  const resumeAt = (url: string) => {
    const additionalData = { webhookWaitingBaseUrl: `${url}/webhook-waiting` };
    return resumeExecution({ additionalData } as unknown as ITriggerFunctions, WAITING);
  };
  beforeEach(() => {
    jest.replaceProperty(process, 'env', {
      ...process.env,
      N8N_DISABLE_PRODUCTION_MAIN_PROCESS: 'true',
    });
  });
  afterEach(() => jest.restoreAllMocks());

  // Both n8n and `NODE_USE_ENV_PROXY` apply the proxy environment variables (upper or lower case) through Node's global
  // HTTP agent.
  test("the resume request bypasses the global HTTP agent, which could leak the request's secret to a proxy", async () => {
    const asked: unknown[] = [];
    const webhooks = await listenOnLoopback(async (request, response) => {
      asked.push(request.url);
      response.end();
    });
    const viaGlobalAgent = jest.spyOn(http.globalAgent, 'createConnection');
    await resumeAt(webhooks.url).finally(() => webhooks.stop());
    expect(asked).toEqual(['/webhook-waiting/17/a1?signature=f00d']);
    expect(viaGlobalAgent).not.toHaveBeenCalled();
  });

  test('the error for a failed request mentions the URL and N8N_WEBHOOK_URL, but not the secret', async () => {
    const webhooks = await listenOnLoopback(async (request) => void request.socket.destroy());
    const error = await resumeAt(webhooks.url).catch((thrown: unknown) => thrown);
    await webhooks.stop();
    expect(error).toMatchObject({
      message: expect.stringMatching(
        `^The request to ${webhooks.url}/webhook-waiting/17/a1 failed: [\\w: ]+$`,
      ),
      hint: expect.stringContaining('N8N_WEBHOOK_URL'),
    });
  });
});

test("with N8N_PORT=0, the resume request goes to the local HTTP server that has n8n's webhook route", async () => {
  const asked: string[] = [];
  const serve = async (path: string) => {
    const handler: http.RequestListener = (_request, response) => {
      asked.push(path);
      response.end();
    };
    const app = Object.assign(handler, { router: { stack: [{}, { route: { path } }] } });
    const server = http.createServer(app);
    await new Promise<void>((listening) => server.listen(0, '127.0.0.1', listening));
    return server;
  };
  const servers = [await serve('/runners/auth'), await serve('/webhook-waiting/:path{/:suffix}')];
  jest.replaceProperty(process, 'env', { ...process.env, N8N_PORT: '0' });
  try {
    await resumeExecution({} as ITriggerFunctions, WAITING);
    expect(asked).toEqual(['/webhook-waiting/:path{/:suffix}']);
  } finally {
    jest.restoreAllMocks();
    for (const server of servers) server.close().closeAllConnections();
  }
});

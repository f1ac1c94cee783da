import { createServer } from 'node:https';
import type { AddressInfo } from 'node:net';

import type { ITriggerFunctions } from 'n8n-workflow';

import { resumeExecution } from '../../../nodes/internals/resume';
import { newAuthority } from '../../support/authority';

test('n8n with a certificate for its public name is called at its own port, and a refusal says where', async () => {
  const authority = await newAuthority();
  const own = await authority.issue('n8n.example.com', 'DNS:n8n.example.com');
  const asked: string[] = [];
  const answers = [200, 409, 404];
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
      `n8n answered 404 at https://127.0.0.1:${port}/webhook-waiting/17/a1`,
    );
    expect(asked).toEqual(Array(3).fill('POST /webhook-waiting/17/a1?signature=f00d'));
  } finally {
    jest.restoreAllMocks();
    server.closeAllConnections();
    server.close();
    await authority.remove();
  }
});

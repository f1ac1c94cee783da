import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';

import { ProblemFinder } from '../../../../src/operations/monitoring/problems/finder';
import { collectSnapshot } from '../../../../src/operations/monitoring/snapshot';
import { listenOnLoopback, readBody, sendJson } from '../../../support/process/loopback';
import { eventually } from '../../../support/time/until';
import { post, retrySteps } from '../../../support/workflows/retrySteps';
import { core } from '../../../support/workflows/shapes/flow';

/* Errors of n8n's own nodes in a running n8n. contract/appErrors has every service and On Error setting. */

const { world, worker, run } = retrySteps();

/** Starts a mail server that tells the first sender to try again later. */
async function startBusyMailServer(): Promise<number> {
  let mails = 0;
  const server = createServer((socket) => {
    let body: string | undefined;
    socket.on('error', () => undefined).write('220 ready\r\n');
    socket.on('data', (chunk) => {
      if (body !== undefined) {
        if (!(body += String(chunk)).endsWith('\r\n.\r\n')) return;
        body = undefined;
      } else if (String(chunk).startsWith('DATA')) {
        if ((mails += 1) === 1) return void socket.end('421 4.3.0 Busy, try again later\r\n');
        body = '';
        return void socket.write('354 go on\r\n');
      }
      socket.write('250 ok\r\n');
    });
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  world.onStop(() => Promise.resolve(void server.close()));
  return (server.address() as AddressInfo).port;
}

test.concurrent('after SMTP 421 the mail is sent again, but the invoice is not', async () => {
  const port = await startBusyMailServer();
  const data = { host: '127.0.0.1', port, secure: false, disableStartTls: true };
  const smtp = await world.n8n.api.createCredential({ name: 'Mail', type: 'smtp', data });
  const parameters = { fromEmail: 'a@example.test', toEmail: 'b@example.test', html: 'Hello' };
  const task = await run('billing', (made) => [
    made.append(post(made, 'Invoice')),
    made.append({ ...core('Mail', 'emailSend', 2.1, parameters), credentials: { smtp } }),
  ]);
  expect(task).toMatchObject({ state: 'done', effects: { Invoice: 1 }, starts: ['Mail'] });
});

test.concurrent(
  'a rejected credential causes an outage whose alert names it, and no trial repeats a mail',
  async () => {
    const data = { name: 'x-key', value: 'expired' };
    const key = await world.n8n.api.createCredential({ name: 'CRM', type: 'httpHeaderAuth', data });
    let [rejected, isFixed] = [0, false];
    const crm = await listenOnLoopback(async (request, response) => {
      await readBody(request);
      rejected += Number(!isFixed);
      sendJson(response, isFixed ? 200 : 401, {});
    });
    world.onStop(() => crm.stop());
    const login = { authentication: 'genericCredentialType', genericAuthType: 'httpHeaderAuth' };
    const store = core('Store', 'httpRequest', 4.2, { url: crm.url, ...login });
    const flow = await worker(
      'expired',
      (made) => [
        made.append(post(made, 'Mail')),
        made.append({ ...store, credentials: { httpHeaderAuth: key } }),
      ],
      { trigger: { maxAttempts: 100 } },
    );
    const keys = ['a', 'b', 'c', 'd'];
    await Promise.all(keys.map((one) => flow.send(one)));
    await eventually(async () => {
      const problems = new ProblemFinder().find(await collectSnapshot(world.redis, undefined));
      expect(problems.map(({ text }) => text)).toContain(
        'Executions of queue "expired" keep failing, because the credential "CRM" is rejected.',
      );
    });
    const beforeTrial = rejected;
    await eventually(() => expect(rejected).toBeGreaterThan(beforeTrial));
    isFixed = true;
    for (const task of await Promise.all(keys.map((one) => flow.ended(one))))
      expect(task.state).toBe('done');
    expect(flow.bodies('Mail')).toHaveLength(keys.length);
  },
);

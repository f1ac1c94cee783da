import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';

import { withRedis } from '../../../src';
import { readResumeProblem } from '../../../src/engine/groups/resumeHealth';
import { NEWEST_VERSION } from '../../support/nodes/nodeVersions';
import { type Receiver, startReceiver } from '../../support/mocks/receiver';
import { ACTION } from '../../support/n8n/swarmWorld';
import { eventually, eventuallyWithBackoff } from '../../support/time/until';
import { draft, inTurn, type NodeDraft, nodesOf, publish } from '../../support/nodes/workflowNodes';
import { useOwnN8n } from '../../support/n8n/useOwnN8n';

/** The requests that the mock proxy received, as `<method> <target>`. The proxy forwards nothing. */
const proxied: string[] = [];
const proxy = createServer((request, response) => {
  proxied.push(`${request.method} ${request.url}`);
  response.end();
}).on('connect', (request, socket) => {
  proxied.push(`CONNECT ${request.url}`);
  socket.on('error', () => undefined).end('HTTP/1.1 403 Forbidden\r\n\r\n');
});

let outside: Receiver;
/** A callback receiver whose host is listed in `NO_PROXY`. */
let inside: Receiver;
const node = () => nodesOf(world.credentials, world.witness.url);
const withTls = (url: string) => url.replace('http:', 'https:');

const world = useOwnN8n(async () => {
  [outside, inside] = await Promise.all([startReceiver(), startReceiver()]);
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  const proxyUrl = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`;
  const env = {
    HTTP_PROXY: proxyUrl,
    ALL_PROXY: proxyUrl,
    NO_PROXY: new URL(inside.url).host,
    AGENT_SWARM_CALLBACK_URLS: [outside.url, withTls(outside.url), inside.url].join(),
  };
  return { env };
});
beforeAll(async () => {
  const agents = [node().trigger('agents'), node().forget()];
  await publish(world.n8n, draft('agents', agents, inTurn('Trigger', 'Forget')));
});
afterAll(async () => {
  await Promise.all([outside?.stop(), inside?.stop()]);
  proxy.close().closeAllConnections();
});

async function run(one: NodeDraft): Promise<string> {
  const { api } = world.n8n;
  const workflow = draft(one.name, [node().start(), one], inTurn('Start', one.name));
  const { id } = await api.createWorkflow(workflow);
  return String((await api.runManually(id, 'Start')).executionId);
}

const dispatch = (callbackUrl: string) =>
  run({
    name: 'Dispatch',
    type: ACTION,
    typeVersion: NEWEST_VERSION,
    credentials: world.credentials,
    parameters: {
      resource: 'task',
      operation: 'dispatch',
      queue: 'agents',
      options: { callbackUrl },
    },
  });

test("a callback uses HTTP_PROXY like n8n's HTTP Request node", async () => {
  await run(node().http('Request', `${outside.url}/node`));
  await dispatch(`${outside.url}/callback`);
  for (const url of [`${outside.url}/node`, `${outside.url}/callback`]) {
    await eventually(() => expect(proxied).toContainEqual(expect.stringContaining(url)));
  }
  expect(outside.calls).toEqual([]);
});

test('a callback over HTTPS is tunneled through ALL_PROXY', async () => {
  await dispatch(withTls(outside.url));
  await eventually(() => expect(proxied).toContain(`CONNECT ${new URL(outside.url).host}`));
});

test('a callback to a host in NO_PROXY is sent directly', async () => {
  await dispatch(inside.url);
  await inside.waitFor(1);
  expect(proxied.filter((one) => one.includes(inside.url))).toEqual([]);
});

test('Run in Parallel resumes its execution without sending the resume request through the proxy', async () => {
  const execution = await run({
    name: 'Parallel',
    type: 'n8n-nodes-agent-swarm.runInParallel',
    typeVersion: NEWEST_VERSION,
    credentials: world.credentials,
    parameters: { childrenFrom: 'list', children: '["a", "b"]', queue: 'agents' },
  });
  await eventuallyWithBackoff(async () => {
    expect(proxied.filter((one) => one.includes('webhook-waiting'))).toEqual([]);
    expect((await world.n8n.api.execution(execution)).status).toBe('success');
  });
  // n8n's timer would also resume the execution, but the package records that as a resume problem.
  await eventually(async () =>
    expect(await withRedis(world.redis, readResumeProblem)).toBeUndefined(),
  );
});

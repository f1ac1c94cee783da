import { once } from 'node:events';
import { createRequire } from 'node:module';
import { type AddressInfo, Socket } from 'node:net';
import { join } from 'node:path';

import type * as Core from 'n8n-core';
import type * as N8n from 'n8n-workflow';

import { readRecordedError } from '../../nodes/lib/executions/errors/recorded';
import { watchErrors } from '../../nodes/lib/executions/errors/watch';
import { endOf } from '../../nodes/lib/executions/executionEnd';
import { lastOutputs, requestOutput } from '../../nodes/lib/n8nInternals/runData/lastOutput';
import { withCauses } from '../../nodes/lib/n8nInternals/runData/ownErrors';
import type { RunError } from '../../src/internal';
import { serve } from '../support/process/forked';
import { n8nFolder } from '../support/process/programs';
import { APP_NODES } from './appNodes';
import { createMock, type MockServer } from './appServers';

/*
 * A child process that runs an app node of the installed n8n in that n8n's engine, and reads the error of the run as the
 * trigger does. Every request of this process goes to its own mock server.
 */

/** An error of n8n's database or task runner, which Data Table and Code get instead of a server's response. */
export type N8nFault =
  | { readonly kind: 'query'; readonly code: string; readonly message: string }
  | { readonly kind: 'class'; readonly file: string; readonly args: readonly unknown[] }
  | { readonly kind: 'script'; readonly message: string; readonly description?: string };

export interface AppRun {
  readonly node: keyof typeof APP_NODES;
  readonly fault: MockServer | N8nFault;
  readonly onError: N8n.OnError;
  /** The text in the task's data. */
  readonly text?: string;
}

const load = createRequire(join(n8nFolder(), 'node_modules', 'index.js'));
const loadFile = (path: string) => load(join(n8nFolder(), 'node_modules', path)) as never;
const { Workflow, createRunExecutionData } = load('n8n-workflow') as typeof N8n;
const { WorkflowExecute, ExecutionLifecycleHooks, RoutingNode } = load('n8n-core') as typeof Core;
const KNOWN: Record<string, N8n.LoadingDetails> = loadFile('n8n-nodes-base/dist/known/nodes.json');

const ownPorts = new Set<number>();

function refuseOtherServers(): void {
  const { connect } = Socket.prototype;
  Socket.prototype.connect = function (this: Socket, ...given: unknown[]) {
    const [first, second] = given.flat();
    const { host, port } = (typeof first === 'object' ? first : { port: first, host: second }) as {
      host: string;
      port: number | string;
    };
    if (host !== '127.0.0.1' || !ownPorts.has(Number(port))) throw new Error(`No mock: ${host}`);
    return Reflect.apply(connect, this, given) as Socket;
  };
}

function typeOf(name: string, version: number): N8n.INodeType {
  const { sourcePath, className } = KNOWN[name] as N8n.LoadingDetails;
  const exported: Record<string, new () => N8n.INodeType | N8n.IVersionedNodeType> = loadFile(
    `n8n-nodes-base/${sourcePath}`,
  );
  const loaded = new (exported[className] as (typeof exported)[string])();
  return 'nodeVersions' in loaded ? loaded.getNodeType(version) : loaded;
}

type ErrorClass = new (...args: unknown[]) => Error;

function errorOf(fault: N8nFault): Error {
  if (fault.kind === 'script') return { ...fault, name: 'Error', stack: fault.message };
  if (fault.kind === 'class') {
    const [Class] = Object.values(loadFile(`n8n/dist/${fault.file}`)) as [ErrorClass];
    return new Class(...fault.args);
  }
  const { QueryFailedError } = load('@n8n/typeorm') as { QueryFailedError: ErrorClass };
  return new QueryFailedError('insert', [], Object.assign(new Error(fault.message), fault));
}

function addressTo(url: string, options: unknown): void {
  const fields = options as Record<string, unknown> | undefined;
  for (const name of ['uri', 'url', 'baseURL']) {
    const value = fields?.[name];
    if (fields && typeof value === 'string') fields[name] = value.replace(/^https:\/\/[^/]+/, url);
  }
}

/** Prepares a node's context as n8n would, but with the mock as every server. */
function prepare(context: N8n.IExecuteFunctions, url: string, fault: N8nFault | undefined): void {
  const helpers = context.helpers as unknown as Record<string, (...given: unknown[]) => unknown>;
  for (const [name, helper] of Object.entries(helpers)) {
    if (!/^(http)?request/i.test(name)) continue;
    helpers[name] = function (...given) {
      for (const options of given) addressTo(url, options);
      return helper.apply(this, given);
    };
  }
  if (!fault) return;
  helpers.getDataTableProxy = async () => ({
    getColumns: async () => [{ name: 'text', type: 'string' }],
    insertRows: () => Promise.reject(errorOf(fault)),
  });
  context.startJob = async () => ({ ok: false, error: errorOf(fault) }) as never;
}

const secretsFor = (type: string, url: string, port: number, refreshToken = 'r') => ({
  ...{ host: type === 'supabase' ? url : '127.0.0.1', port, database: 'd' },
  ...{ user: 'u', username: 'u', password: 'p', accessToken: 't', region: 'us-east-1' },
  ...{ baseUrl: url, server: url, webhookUri: url, graphApiBaseUrl: url },
  ...{ clientId: 'c', clientSecret: 's', grantType: 'authorizationCode', scope: '' },
  accessTokenUrl: `${url}/token`,
  oauthTokenData: {
    access_token: 'a',
    refresh_token: refreshToken,
    token_type: 'Bearer',
    instance_url: url,
  },
});

async function execute(run: AppRun, port: number, fault?: N8nFault): Promise<N8n.IRun> {
  const url = `http://127.0.0.1:${port}`;
  const { type, version, credential, parameters } = APP_NODES[run.node];
  const real = typeOf(type, version);
  const app = Object.create(real) as N8n.INodeType;
  // n8n gives a declarative node this method when it loads the node.
  app.execute ??= async function () {
    return (await new RoutingNode(this as never, real).runNode()) ?? [];
  };
  const start = {
    description: { name: 'start', group: [], inputs: [], outputs: ['main'], properties: [] },
    async execute(this: N8n.IExecuteFunctions) {
      requestOutput(this, true);
      watchErrors(this);
      // n8n's own helpers are in place before the package wraps them.
      const watching = workflow.nodeTypes.getByNameAndVersion(type);
      const outer = Object.create(watching) as N8n.INodeType;
      outer.execute = function () {
        prepare(this, url, fault);
        return watching.execute?.call(this) ?? Promise.resolve([]);
      };
      workflow.nodeTypes = typesWith(outer);
      return [[{ json: { text: run.text ?? 'My invoice is wrong' } }]];
    },
  };
  const typesWith = (other: N8n.INodeType) =>
    ({ getByNameAndVersion: (name: string) => (name === 'start' ? start : other) }) as never;
  const nodes: N8n.INode[] = [
    { id: '1', name: 'Start', type: 'start', typeVersion: 1, position: [0, 0], parameters: {} },
    {
      ...{ id: '2', name: run.node, type: `n8n-nodes-base.${type}`, typeVersion: version },
      position: [0, 0],
      onError: run.onError,
      parameters: JSON.parse(JSON.stringify(parameters).replace('$URL', url)) as never,
      ...(credential && { credentials: { [credential]: { id: String(port), name: 'Account' } } }),
    },
  ];
  const connections = { Start: { main: [[{ node: run.node, type: 'main' as const, index: 0 }]] } };
  const workflow = new Workflow({
    ...{ id: 'w', nodes, connections, active: true, nodeTypes: typesWith(app) },
    settings: { executionOrder: 'v1' },
  });
  const refreshToken = run.fault.kind === 'oauth' ? run.fault.refreshToken : undefined;
  const nothing = async () => undefined;
  const additional = {
    ...{ executionId: '1', currentNodeExecutionIndex: 0, variables: {} },
    ...{ webhookWaitingBaseUrl: url, formWaitingBaseUrl: url, instanceBaseUrl: url },
    hooks: new ExecutionLifecycleHooks('trigger', '1', { id: 'w', nodes } as never),
    credentialsHelper: {
      getDecrypted: async () => secretsFor(type, url, port, refreshToken),
      authenticate: async (_secrets: unknown, _type: string, options: Record<string, unknown>) =>
        type === 'awsSes' ? { ...options, url } : (addressTo(url, options), options),
      getParentTypes: (kind: string) => (kind.includes('OAuth2') ? ['oAuth2Api'] : []),
      getCredentialsProperties: () => [],
      isCredentialUsableByNode: () => true,
      ...{ preAuthentication: nothing, runPreAuthentication: nothing },
      updateCredentialsOauthTokenData: nothing,
    },
  };
  const first = {
    node: workflow.getNode('Start') as N8n.INode,
    data: { main: [[{ json: {} }]] },
    source: null,
  };
  const record = createRunExecutionData({ executionData: { nodeExecutionStack: [first] } });
  return await new WorkflowExecute(additional as never, 'trigger', record).processRunExecutionData(
    workflow,
  );
}

/** Returns the error with which the task fails, or null if it is done. */
async function errorOfRun(run: AppRun): Promise<RunError | null> {
  const { fault } = run;
  const isOfN8n = fault.kind === 'query' || fault.kind === 'class' || fault.kind === 'script';
  const server = createMock(isOfN8n ? { kind: 'silent' } : fault);
  const sockets = new Set<Socket>();
  server.on('connection', (socket: Socket) => sockets.add(socket.on('error', () => undefined)));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const { port } = server.address() as AddressInfo;
  ownPorts.add(port);
  if (fault.kind === 'stopped') server.close();
  try {
    const ended = await execute(run, port, isOfN8n ? fault : undefined);
    const end = endOf(ended);
    if ('error' in end) return end.error;
    const { node, error } = lastOutputs(ended.data)?.[0]?.failure ?? {};
    return error
      ? readRecordedError(ended.data, [{ node }, ...withCauses(error, ended.data)])
      : null;
  } finally {
    server.close();
    for (const socket of sockets) socket.destroy();
  }
}

void serve(async () => {
  refuseOtherServers();
  return errorOfRun;
});

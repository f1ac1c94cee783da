import { generateKeyPairSync } from 'node:crypto';
import { createRequire, syncBuiltinESMExports } from 'node:module';
import net from 'node:net';
import { join } from 'node:path';
import { mock } from 'node:test';
import tls from 'node:tls';
import { isDeepStrictEqual } from 'node:util';

import {
  type ICredentialType,
  type INodeProperties,
  type INodeType,
  type INodeTypeDescription,
  type ISupplyDataFunctions,
  NodeHelpers,
} from 'n8n-workflow';

import { type Fields, fieldsIn } from '../../src/internal';
import { interceptEmbeddings } from '../../nodes/lib/langchain/embeddingsModels';
import type { BlockingCallback } from '../../nodes/lib/langchain/types';
import { addCallback } from '../../nodes/lib/langchain/modelCallbacks';
import { reuseOf } from '../../nodes/lib/metering/chatModels/promptHashes';
import { reuseOfEmbeddings } from '../../nodes/lib/metering/embeddings/requests';
import { adaptNodeTypes } from '../../nodes/lib/metering/meterExecution';
import { responderOf } from '../../nodes/lib/metering/responders';
import { cacheKeysOf, type Reuse } from '../../nodes/lib/metering/reuse';
import type { LiveToken } from '../../src';
import type { EmbeddingsModel } from './embeddingsModels';
import { changesOf, type FieldChange, samplesOf, shownBy, usualValueOf } from './fieldSamples';
import { serve } from '../support/process/forked';
import type { ChatModel } from '../support/llm/limitedModels';
import { listenOnLoopback, readBody, sendJson } from '../support/process/loopback';
import { n8nFolder } from '../support/process/programs';

/*
 * A child process that runs a model node of the installed n8n with two values for each of its fields, and compares
 * the requests on the wire with their cache keys. Every connection of this process goes to its own mock server.
 */

export interface NodeReport {
  /** Whether the node sent a request, and two equal runs had the same request and cache keys. */
  readonly isRepeatable: boolean;
  /** The number of fields that were changed. */
  readonly fields: number;
  /** The fields that changed the request. */
  readonly effective: string[];
  /** The fields that changed the request, but not both cache keys. */
  readonly missed: string[];
}

const load = createRequire(join(n8nFolder(), 'node_modules', '@n8n/n8n-nodes-langchain', 'x'));
const NODES = load('./dist/known/nodes.json') as Record<
  string,
  { className: string; sourcePath: string }
>;
const CREDENTIALS = ['./dist', '../../n8n-nodes-base/dist'].flatMap(
  (folder) => load(`${folder}/types/credentials.json`) as ICredentialType[],
);
const { passthroughEgressFilter } = load('@n8n/backend-network/egress') as Record<string, unknown>;

const newKey = () =>
  generateKeyPairSync('rsa', { modulusLength: 2048 }).privateKey.export({
    type: 'pkcs8',
    format: 'pem',
  });

/** The values of credential fields whose format cannot be derived from their description. */
const SPECIAL: Readonly<Record<string, readonly unknown[]>> = {
  privateKey: [newKey(), newKey()],
  roleArn: ['arn:aws:iam::1:role/one', 'arn:aws:iam::1:role/two'],
  grantType: ['clientCredentials'],
  additionalBodyProperties: ['{"resource":"one"}', '{"resource":"two"}'],
  // Never true, because n8n would then look for the credentials of this machine.
  useSystemCredentialsForRole: [false],
};

/** Returns the values of each field of a credential type, including inherited fields. */
function credentialSamples(type: string): Record<string, readonly unknown[]> {
  const { properties = [], extends: parents = [] } =
    CREDENTIALS.find(({ name }) => name === type) ?? {};
  const own = properties
    .filter((property) => property.type !== 'notice')
    .map((property) => [property.name, SPECIAL[property.name] ?? samplesOf(property)] as const);
  const inherited = parents.flatMap((parent) => Object.entries(credentialSamples(parent)));
  const token = type === 'oAuth2Api' && { oauthTokenData: [{ access_token: 'one' }] };
  return { ...token, ...Object.fromEntries([...inherited, ...own]) };
}

/** Sends every connection to the mock server, without TLS. Many nodes have no field for their host. */
function redirectConnections(port: number): void {
  const { connect } = net.Socket.prototype as {
    connect: (this: net.Socket, options: object) => net.Socket;
  };
  net.Socket.prototype.connect = function (this: net.Socket) {
    return connect.call(this, { host: '127.0.0.1', port });
  };
  tls.connect = () => {
    const socket = net.connect(port);
    return socket.once('connect', () => socket.emit('secureConnect')) as never;
  };
  syncBuiltinESMExports();
  Object.assign(process.env, {
    AWS_EC2_METADATA_DISABLED: 'true',
    METADATA_SERVER_DETECTION: 'none',
  });
}

const HOSTED = { providerId: 'model', status: 'live', task: 'feature-extraction' };
const HOSTING = { inferenceProviderMapping: { 'hf-inference': HOSTED } };
const TOKEN = { access_token: 'a', expires_in: 3600, expires_on: 2e9 };
const ASSUMED_ROLE = `<AssumeRoleResponse><AssumeRoleResult><Credentials><AccessKeyId>a</AccessKeyId>
<SecretAccessKey>b</SecretAccessKey><SessionToken>c</SessionToken></Credentials></AssumeRoleResult></AssumeRoleResponse>`;

/**
 * Starts a server that grants tokens and rejects all other requests.
 *
 * @returns a function that returns the requests since its last call, or '' if none of them was for a model
 */
async function startServer(): Promise<() => string> {
  const requests: { text: string; isForModel: boolean }[] = [];
  const { port } = await listenOnLoopback(async (request, response) => {
    // Hugging Face's client asks once where a model is hosted.
    if (request.method === 'GET') return sendJson(response, 200, HOSTING);
    const body = await readBody(request);
    // AWS signs a random ID.
    const { 'amz-sdk-invocation-id': _id, authorization = '', ...headers } = request.headers;
    const text = JSON.stringify([request.url, headers, authorization.split('Signature=')[0], body]);
    const [isForToken, isForRole] = [body.includes('grant_type'), body.includes('AssumeRole')];
    requests.push({ text, isForModel: !isForToken && !isForRole });
    if (isForRole) response.end(ASSUMED_ROLE);
    else if (isForToken) sendJson(response, 200, TOKEN);
    else sendJson(response, 400, { error: { message: 'Recorded' } });
  });
  redirectConnections(port);
  return () => {
    const taken = requests.splice(0);
    return taken.some((one) => one.isForModel) ? taken.map(({ text }) => text).join() : '';
  };
}

/** Mocks the context of a model node. The values whose name starts with `credential.` form its credential. */
function contextOf(type: INodeType, values: Fields) {
  const nothing = () => undefined;
  const { name, version } = type.description;
  const entries = Object.entries(values).map(
    ([key, value]) =>
      [key.replace(/^(?:\/|credential\.)/, ''), value, key.startsWith('credential.')] as const,
  );
  const parameters = Object.fromEntries(entries.filter(([, , isSecret]) => !isSecret)) as Fields;
  const credential = Object.fromEntries(entries.filter(([, , isSecret]) => isSecret)) as Fields;
  return {
    workflow: { nodeTypes: { getByNameAndVersion: (_name: string) => type } },
    additionalData: { hooks: {} },
    getWorkflow: () => ({ id: 'w' }),
    getNode: () => ({ name, type: name, typeVersion: Math.max(...[version].flat()), parameters }),
    getCredentials: async () => structuredClone(credential),
    getNodeParameter(path: string, _item: number, otherwise: unknown, how?: Fields) {
      const value =
        path.split('.').reduce<unknown>((of, key) => fieldsIn(of)[key], parameters) ?? otherwise;
      return structuredClone(how?.extractValue ? (fieldsIn(value).value ?? value) : value);
    },
    addInputData: () => ({ index: 0 }),
    addOutputData: nothing,
    getNextRunIndex: () => 0,
    logAiEvent: nothing,
    logger: { debug: nothing, info: nothing, warn: nothing, error: nothing },
    helpers: { getSecureEgressFilter: () => passthroughEgressFilter },
  };
}

/** Makes one request, and passes its description to `onRequest` as the adapters do. */
async function callModel(
  model: object,
  onRequest: (reuse: Reuse | undefined) => void,
): Promise<unknown> {
  if ('embedQuery' in model) {
    interceptEmbeddings(model, (run) =>
      run((request) => {
        onRequest(reuseOfEmbeddings('model', responderOf(model), request));
        return request.send();
      }),
    );
    return await (model as EmbeddingsModel).embedDocuments(['Two\nlines']);
  }
  const meter = { task: { options: { reusesResponses: true } } } as never;
  const callback: Partial<BlockingCallback> = {
    awaitHandlers: true,
    handleChatModelStart: async (_llm, messages, _id, _parent, params) =>
      onRequest(reuseOf(meter, model, 'model', messages.flat(), params)),
  };
  addCallback(model, 'Test', callback as BlockingCallback);
  return await (model as ChatModel).invoke('Hello');
}

function changesOfCredentials({ credentials = [] }: INodeTypeDescription): FieldChange[] {
  return credentials.flatMap((credential) =>
    Object.entries(credentialSamples(credential.name)).map(([field, samples]) => ({
      path: `credential.${credential.name}.${field}`,
      values: samples.map((sample) => ({
        ...shownBy(credential),
        [`credential.${field}`]: sample,
      })),
    })),
  );
}

/** Returns the fields of the node's newest version. */
function propertiesOf({ properties, version }: INodeTypeDescription): INodeProperties[] {
  const node = { typeVersion: Math.max(...[version].flat()) };
  const ofVersion = (conditions = {}) =>
    Object.fromEntries(Object.entries(conditions).filter(([name]) => name === '@version'));
  return properties.filter(({ displayOptions: { show, hide } = {} }) => {
    const displayOptions = { show: ofVersion(show), hide: ofVersion(hide) };
    return NodeHelpers.displayParameter({}, { displayOptions } as INodeProperties, node, null);
  });
}

let attempts = 0;

/** Runs a node as a new attempt of a task, and returns the cache keys of its request. */
async function keysOfRun(type: INodeType, values: Fields): Promise<string[]> {
  const context = contextOf(type, values);
  const supplying = context as unknown as ISupplyDataFunctions;
  const token = { queueId: 'q', key: 'a', fence: (attempts += 1), fingerprint: 'f' } as LiveToken;
  const keys: string[] = [];
  adaptNodeTypes(supplying);
  try {
    const adapted = context.workflow.nodeTypes.getByNameAndVersion(type.description.name);
    const supplied = await adapted.supplyData?.call(supplying, 0);
    await callModel(supplied?.response as object, (reuse) => {
      const names = reuse && cacheKeysOf(supplying, { token }, reuse);
      if (names) keys.push(names.exact, names.similar);
    });
  } catch {
    // The server rejects every request, and a node may reject a sample value.
  }
  return keys;
}

async function start() {
  const takeRequests = await startServer();
  // Signatures contain the time.
  mock.timers.enable({ apis: ['Date'], now: Date.now() });
  // Hugging Face's client logs its choice of provider.
  mock.method(console, 'log', () => undefined);

  return async (name: string): Promise<NodeReport> => {
    const { className = '', sourcePath = '' } = NODES[name] ?? {};
    const Type = fieldsIn(load(`./${sourcePath}`))[className] as new () => INodeType;
    const type = new Type();
    const properties = propertiesOf(type.description);
    const ofCredentials = changesOfCredentials(type.description);
    const usual: Fields = {
      ...Object.assign({}, ...ofCredentials.map(({ values }) => values[0])),
      ...Object.fromEntries(properties.map((one) => [one.name, usualValueOf(one)])),
    } as Fields;
    const run = async (values: Fields = {}) => {
      const keys = await keysOfRun(type, { ...usual, ...values });
      return { keys, wire: takeRequests() };
    };

    const [base, again] = [await run(), await run()];
    const isRepeatable = base.wire !== '' && base.keys.length > 0 && isDeepStrictEqual(base, again);
    const changes = [...changesOf(properties), ...ofCredentials].filter(({ values }) => values[1]);
    const report: NodeReport = { isRepeatable, fields: changes.length, effective: [], missed: [] };
    for (const { path, values } of changes) {
      const [one, other] = [await run(values[0]), await run(values[1])];
      if (!one.wire || !other.wire || one.wire === other.wire) continue;
      report.effective.push(path);
      if (one.keys.some((key) => other.keys.includes(key))) report.missed.push(path);
    }
    return report;
  };
}

void serve(start);

import { mkdtempSync, rmSync } from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';

import type {
  ICredentialDataDecryptedObject,
  IDataObject,
  INode,
  INodeExecutionData,
  INodeType,
  INodeTypes,
  IRun,
  ITaskData,
  IWorkflowExecuteAdditionalData,
} from 'n8n-workflow';

import { betweenNodes, passThrough, type Between } from './nodeRunnerNodes';
import { NEWEST_VERSION } from './nodeVersions';
import { withOwnCredentials } from './credentials';
import { fileAccessRule } from './fileAccess';
import { rejectUnknownParameters } from './unknownParameters';

/** A workflow step: the type of a mock node, or the parameters of an Agent Swarm node. */
export type Step = Between | IDataObject;

/** Describes one test execution. It must be serialisable, because it may be sent to another process. */
export interface Task {
  /** The node under test, by default Agent Swarm. */
  readonly node?: 'runInParallel';
  /** Parameters of the node under test. Omitted parameters take the node's defaults. */
  readonly parameters: IDataObject;
  readonly items: readonly INodeExecutionData[];
  readonly onError?: INode['onError'];
  /** Further settings of the node under test. */
  readonly settings?: Pick<
    INode,
    'retryOnFail' | 'waitBetweenTries' | 'alwaysOutputData' | 'executeOnce'
  >;
  /** The version of the node under test. Default: the newest. */
  readonly typeVersion?: number;
  /** The ID of the workflow, which decides the files that it may read. Default: `w1`. */
  readonly workflow?: string;
  /** Time zone of the workflow; by default UTC. */
  readonly timezone?: string;
  /** Decrypted credentials by type. The node has only those that are given here. */
  readonly credentials: Record<string, IDataObject>;
  /** The mock node between the trigger and the node under test. Default: a pass-through node. */
  readonly between?: Between;
  /** Extra nodes that run after the trigger and before the mock node named by `between`. */
  readonly before?: readonly Step[];
  /** The version of the Agent Swarm nodes in `before`. Default: that of the node under test. */
  readonly beforeVersion?: number;
  /** The index of an output of the node under test, to which a pass-through node is connected. */
  readonly connected?: number;
  /** Runs the node as an AI agent's tool. `parameters` then stands for the values that the LLM filled in. */
  readonly asTool?: boolean;
  /** The type of the trigger node. Default: a mock of Agent Swarm Trigger. */
  readonly startedBy?: 'test.webhook' | `test.${string}Trigger`;
  /** The execution's resume token. If two runs use the same token, the node treats them as one execution. */
  readonly execution?: string;
  /** The ID of a suspended execution to resume, as n8n's wait timer would, instead of starting a new execution. */
  readonly wakes?: string;
}

export interface Ran {
  readonly status: IRun['status'];
  /** Items of the main output of the node under test. The `data` of each file is its content, read from n8n's store. */
  readonly items: INodeExecutionData[];
  /** Items on the Failed output of Run in Parallel. */
  readonly failed: INodeExecutionData[];
  /** Items on the error output of the node under test. */
  readonly errors: INodeExecutionData[];
  readonly error?: {
    readonly name: string;
    readonly message: string;
    readonly description?: string | null;
    readonly itemIndex?: number;
  };
  /** The hints that the node under test shows in the editor's output panel. */
  readonly hints: string[];
  /** Custom data of the execution. */
  readonly metadata?: Record<string, string>;
  readonly executionId: string;
  /** When n8n would resume the suspended execution, as Unix time in ms. */
  readonly waitTill?: number;
}

export interface Engine {
  /** Runs the workflow (trigger, intermediate nodes, node under test) in n8n-core's execution engine. */
  run(task: Task): Promise<Ran>;
  /** Closes the compiled package's connections and reloads its modules, which discards the state of earlier runs. */
  reset(): Promise<void>;
  /** Closes the compiled package's connections, and disposes of n8n's expression engine. */
  stop(): Promise<void>;
}

const REPOSITORY = resolve(__dirname, '../../..');
const built = createRequire(join(REPOSITORY, 'dist/src/index.js'));
const PACK = 'n8n-nodes-agent-swarm';
/** The trigger's name contains quotes, to test that node names are escaped in expressions. */
const TRIGGER = 'The "Trigger"';
const UNDER_TEST = 'Agent Swarm';
/**
 * The n8n execution mode. `trigger` mode is avoided because tasks would then finish automatically with the execution,
 * which would hide the effect of the node under test.
 */
const MODE = 'webhook';

/**
 * Starts n8n-core's execution engine with the compiled package, so run `npm run build` first. In Jest, use
 * `useNodeRunner` instead, because Jest's module system breaks the expression engine.
 *
 * @param cheapIsolates applies the equivalent of `CHEAP_ISOLATES` in `sharedN8n.ts`
 */
export async function startEngine({ cheapIsolates = false } = {}): Promise<Engine> {
  const { core, workflow, files } = await loadN8n(cheapIsolates);
  const load = async () => {
    const nodes = [`${PACK}.agentSwarm`, `${PACK}.runInParallel`];
    const loaded = new core.PackageDirectoryLoader(REPOSITORY, [], nodes);
    await loaded.loadAll();
    return loaded;
  };
  let loader = await load();
  const trigger = passThrough('trigger', 'trigger');
  const typeOf = (type: string): INodeType =>
    type === 'test.webhook' || type.endsWith('Trigger')
      ? trigger
      : (betweenNodes[type as Between] ??
        (loader.getNode(type.slice(PACK.length + 1).replace(/Tool$/, '')).type as INodeType));
  const nodeTypes: INodeTypes = {
    getByName: typeOf,
    getByNameAndVersion: typeOf,
    getKnownTypes: () => ({}),
  };

  let executions = 0;
  const suspended = new Map<string, IRun['data']>();
  return {
    async run(task) {
      const nodes = nodesOf(task).map(withOwnCredentials);
      rejectUnknownParameters(nodes);
      const executionId = task.wakes ?? String((executions += 1));
      const flow = new workflow.Workflow({
        id: task.workflow ?? 'w1',
        name: 'a test',
        nodes,
        connections: Object.fromEntries(
          nodes.slice(1).map(({ name }, at) => {
            const from = nodes[at]?.name ?? '';
            const unused = Array.from(
              { length: from === UNDER_TEST ? (task.connected ?? 0) : 0 },
              () => [],
            );
            return [from, { main: [...unused, [{ node: name, type: 'main', index: 0 }]] }];
          }),
        ),
        active: false,
        nodeTypes,
        settings: { executionOrder: 'v1', timezone: task.timezone ?? 'UTC' },
      });
      const hooks = new core.ExecutionLifecycleHooks(MODE, executionId, {} as never);
      const additional = additionalData(task, executionId, hooks);
      const { execution: resumeToken } = task;
      const saved = suspended.get(executionId);
      const record = saved ?? workflow.createRunExecutionData({ resumeToken });
      const execute = new core.WorkflowExecute(additional, MODE, record);
      const ended = await (saved
        ? execute.processRunExecutionData(flow)
        : execute.run({
            workflow: flow,
            startNode: flow.getNode(TRIGGER) ?? undefined,
            triggerToStartFrom: {
              name: TRIGGER,
              data: { data: { main: [[...task.items]] } } as unknown as ITaskData,
            },
          }));
      if (ended.waitTill)
        suspended.set(executionId, JSON.parse(JSON.stringify(ended.data)) as IRun['data']);
      const ran = ranOf(ended, executionId);
      for (const { binary = {} } of [...ran.items, ...ran.failed]) {
        for (const file of Object.values(binary))
          file.data = (await files.getAsBuffer(file)).toString('base64');
      }
      return ran;
    },
    async reset() {
      await closeConnections();
      for (const path of Object.keys(built.cache)) {
        if (path.startsWith(join(REPOSITORY, 'dist'))) Reflect.deleteProperty(built.cache, path);
      }
      suspended.clear();
      executions = 0;
      loader = await load();
    },
    async stop() {
      await closeConnections();
      await workflow.Expression.disposeExpressionEngine();
    },
  };
}

/** The nodes under test run from `dist`, so their connections belong to the modules there, not to those in `src`. */
async function closeConnections(): Promise<void> {
  await (
    built('./base/rabbitmq/publisher') as { closeIdlePublishers(): Promise<void> }
  ).closeIdlePublishers();
  await (
    built('./base/redis/client') as { closeIdleRedisClients(): Promise<void> }
  ).closeIdleRedisClients();
}

async function loadN8n(cheapIsolates: boolean) {
  // n8n-core reads and writes its settings in this folder as soon as it is loaded.
  const userFolder = mkdtempSync(join(tmpdir(), 'agent-swarm-engine-'));
  process.once('exit', () => rmSync(userFolder, { recursive: true, force: true }));
  process.env.N8N_USER_FOLDER = userFolder;
  process.env.N8N_DEFAULT_BINARY_DATA_MODE = 'filesystem';
  // The package uses n8n's file store only if it knows that it runs in n8n.
  process.env.N8N_VERSION = '3.8.3';
  // Silence n8n, which would log every node error that tests cause on purpose.
  process.env.N8N_LOG_LEVEL = 'silent';
  const core = await import('n8n-core');
  const workflow = await import('n8n-workflow');
  const { Container } = await import('@n8n/di');
  const files = Container.get(core.BinaryDataService);
  await files.init();
  // Initialise the expression engine with n8n's default settings.
  await workflow.Expression.initExpressionEngine({
    engine: 'vm',
    poolSize: 1,
    maxCodeCacheSize: 1024,
    bridgeTimeout: 5000,
    bridgeMemoryLimit: 128,
    ...(cheapIsolates && { lazyAcquire: true, compileCache: true }),
  });
  return { core, workflow, files };
}

function nodesOf(task: Task): INode[] {
  const { node = 'agentSwarm', parameters, onError, credentials, between, asTool } = task;
  const { typeVersion = NEWEST_VERSION } = task;
  const underTest: INode = {
    ...nodeOf('n', UNDER_TEST, `${PACK}.${node}${asTool ? 'Tool' : ''}`, parameters),
    ...(onError && { onError }),
    ...task.settings,
    typeVersion,
    credentials: Object.fromEntries(
      Object.keys(credentials).map((type) => [type, { id: type, name: type }]),
    ),
  };
  const before = (task.before ?? []).map((step, at) =>
    typeof step === 'string'
      ? nodeOf(`s${at}`, `Step ${at}`, step, {})
      : {
          ...underTest,
          ...nodeOf(`s${at}`, `Step ${at}`, `${PACK}.agentSwarm`, step),
          typeVersion: task.beforeVersion ?? typeVersion,
        },
  );
  return [
    nodeOf('t', TRIGGER, task.startedBy ?? 'test.agentSwarmTrigger', {}),
    ...before,
    nodeOf('b', 'Between', between ?? 'test.nothing', {}),
    underTest,
    ...(task.connected === undefined ? [] : [nodeOf('a', 'After', 'test.nothing', {})]),
  ];
}

function nodeOf(id: string, name: string, type: string, parameters: IDataObject): INode {
  return { id, name, type, typeVersion: 1, position: [0, 0], parameters: parameters as never };
}

function additionalData(
  { credentials }: Task,
  executionId: string,
  hooks: unknown,
): IWorkflowExecuteAdditionalData {
  return {
    credentialsHelper: {
      getDecrypted: (_data: unknown, _details: unknown, type: string) =>
        Promise.resolve(credentials[type] as ICredentialDataDecryptedObject),
      isCredentialUsableByNode: () => true,
      getParentTypes: () => [],
    },
    hooks,
    executionId,
    binaryDataAccess: fileAccessRule(),
    currentNodeExecutionIndex: 0,
    webhookWaitingBaseUrl: 'http://localhost/webhook-waiting',
    formWaitingBaseUrl: 'http://localhost/form-waiting',
    variables: {},
  } as unknown as IWorkflowExecuteAdditionalData;
}

function ranOf(ended: IRun, executionId: string): Ran {
  const { runData, error, metadata } = ended.data.resultData;
  const last = runData[UNDER_TEST]?.[0];
  const failure = last?.error ?? error;
  const items = (output: number) =>
    (last?.data?.main?.[output] ?? []).map(({ json, binary, pairedItem }) => ({
      json,
      ...(binary && { binary }),
      pairedItem,
    }));
  return {
    status: ended.status,
    items: items(0),
    failed: items(1),
    // n8n adds the error output after the node's own outputs.
    errors: items(Math.max(1, (last?.data?.main?.length ?? 0) - 1)),
    hints: (last?.hints ?? []).map(({ message }) => message),
    ...(failure && {
      error: {
        name: failure.name,
        message: failure.message,
        description: failure.description,
        itemIndex: failure.context?.itemIndex as number | undefined,
      },
    }),
    ...(metadata && { metadata }),
    ...(ended.waitTill && { waitTill: ended.waitTill.getTime() }),
    executionId,
  };
}

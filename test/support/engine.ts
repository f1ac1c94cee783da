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

import { betweenNodes, passThrough, type Between } from './engineNodes';
import { NEWEST_VERSION } from './nodeVersions';
import { withOwnCredentials } from './credentials';
import { rejectUnknownParameters } from './unknownParameters';

/** A stand-in node, or the parameters of an Agent Swarm node. */
export type Step = Between | IDataObject;

/** Plain data, because it may come from another process. */
export interface Task {
  /** The node under test, by default Agent Swarm. */
  readonly node?: 'runInParallel';
  /** Parameters of the node under test. Missing ones take the default of the form. */
  readonly parameters: IDataObject;
  readonly items: readonly INodeExecutionData[];
  readonly onError?: INode['onError'];
  /** Further settings of the node under test. */
  readonly settings?: Pick<
    INode,
    'retryOnFail' | 'waitBetweenTries' | 'alwaysOutputData' | 'executeOnce'
  >;
  /** By default the newest version. */
  readonly typeVersion?: number;
  /** Time zone of the workflow; by default UTC. */
  readonly timezone?: string;
  /** Decrypted credentials by type. The node has only those that are given here. */
  readonly credentials: Record<string, IDataObject>;
  /** The node between the trigger and the node under test; by default one that changes nothing. */
  readonly between?: Between;
  /** Nodes between the trigger and `between`. */
  readonly before?: readonly Step[];
  /** Runs the node as a tool of an AI agent, with the parameters that its model filled in. */
  readonly asTool?: boolean;
  /** What starts the workflow; by default Agent Swarm Trigger. */
  readonly startedBy?: 'test.webhook' | `test.${string}Trigger`;
  /** Runs with the same name count as one execution. */
  readonly execution?: string;
  /** Continues the suspended execution with this ID as n8n's timer does, instead of starting a new one. */
  readonly wakes?: string;
}

export interface Ran {
  readonly status: IRun['status'];
  /** Items of the main output of the node under test. */
  readonly items: INodeExecutionData[];
  /** Items of its error output. */
  readonly errors: INodeExecutionData[];
  readonly error?: {
    readonly name: string;
    readonly message: string;
    readonly description?: string | null;
    readonly itemIndex?: number;
  };
  /** What the node says about its output. */
  readonly hints: string[];
  /** Custom data of the execution. */
  readonly metadata?: Record<string, string>;
  readonly executionId: string;
  /** When n8n's timer would wake a suspended execution, ms since 1970. */
  readonly waitTill?: number;
}

export interface Engine {
  /** Runs trigger -> between -> node under test in n8n-core's own execution engine. */
  run(task: Task): Promise<Ran>;
  /** Closes the connections of the built pack, and the expression engine. */
  stop(): Promise<void>;
}

const REPOSITORY = resolve(__dirname, '../..');
const PACK = 'n8n-nodes-agent-swarm';
/** A name that must be quoted in expressions. */
const TRIGGER = 'The "Trigger"';
const UNDER_TEST = 'Agent Swarm';
/** Not `trigger`: the end of such an execution would end its tasks, and hide what the node does. */
const MODE = 'webhook';

/**
 * The execution engine of n8n with the built pack, which n8n-core loads: run `npm run build` first. Does not work
 * inside Jest, whose module system breaks the expression engine: use `engineProcess.ts` there.
 */
export async function startEngine(): Promise<Engine> {
  const { core, workflow } = await loadN8n();
  const loader = new core.PackageDirectoryLoader(
    REPOSITORY,
    [],
    [`${PACK}.agentSwarm`, `${PACK}.runInParallel`],
  );
  await loader.loadAll();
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
        id: 'w1',
        name: 'a test',
        nodes,
        connections: Object.fromEntries(
          nodes
            .slice(1)
            .map(({ name }, at) => [
              nodes[at]?.name ?? '',
              { main: [[{ node: name, type: 'main', index: 0 }]] },
            ]),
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
      return ranOf(ended, executionId);
    },
    async stop() {
      // The modules of the built pack, which hold its connections.
      const built = createRequire(join(REPOSITORY, 'dist/src/index.js'));
      await (
        built('./rabbitmq/publisher') as { closeIdlePublishers(): Promise<void> }
      ).closeIdlePublishers();
      await (
        built('./redis/client') as { closeIdleRedisClients(): Promise<void> }
      ).closeIdleRedisClients();
      await workflow.Expression.disposeExpressionEngine();
    },
  };
}

async function loadN8n() {
  // n8n-core reads and writes its settings in this folder as soon as it is loaded.
  const userFolder = mkdtempSync(join(tmpdir(), 'agent-swarm-engine-'));
  process.once('exit', () => rmSync(userFolder, { recursive: true, force: true }));
  process.env.N8N_USER_FOLDER = userFolder;
  process.env.N8N_DEFAULT_BINARY_DATA_MODE = 'default';
  // n8n prints every error of a node, and many tests cause errors.
  process.env.N8N_LOG_LEVEL = 'silent';
  const core = await import('n8n-core');
  const workflow = await import('n8n-workflow');
  const { Container } = await import('@n8n/di');
  await Container.get(core.BinaryDataService).init();
  // Started like in n8n, with the default settings.
  await workflow.Expression.initExpressionEngine({
    engine: 'vm',
    poolSize: 1,
    maxCodeCacheSize: 1024,
    bridgeTimeout: 5000,
    bridgeMemoryLimit: 128,
  });
  return { core, workflow };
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
          typeVersion,
        },
  );
  return [
    nodeOf('t', TRIGGER, task.startedBy ?? 'test.agentSwarmTrigger', {}),
    ...before,
    nodeOf('b', 'Between', between ?? 'test.nothing', {}),
    underTest,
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
    errors: items(1),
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

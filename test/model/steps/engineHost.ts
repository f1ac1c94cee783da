import { AsyncLocalStorage } from 'node:async_hooks';
import { createRequire } from 'node:module';
import { join, resolve } from 'node:path';

import { Container } from '@n8n/di';
import { BinaryDataService, PackageDirectoryLoader } from 'n8n-core';
import {
  type IDataObject,
  type IExecuteFunctions,
  type INodeType,
  type INodeTypes,
  type IRun,
  type IVersionedNodeType,
  type LoadingDetails,
  NodeOperationError,
} from 'n8n-workflow';

import type * as ExecutionEnd from '../../../nodes/lib/executions/executionEnd';
import type { RunEnd } from '../../../src/base/domain/outcome';
import type * as Client from '../../../src/base/redis/client';
import { enableExpressions } from '../../support/nodes/expressions';
import { serve } from '../../support/process/forked';
import { CASE_NODES } from './caseNodes';
import { CONTINUES, type NodeKind, TRIGGER_TYPE, type Workflows } from './compile';
import { Engine, type Installation } from './engine';
import { startService } from './service';
import { STAND_INS } from './standIns';
import { type Fault, Life, type Log, Trial } from './trial';

/* A child process that runs the generated workflows in n8n's engine with the compiled package, and disturbs them. */

export interface HostSettings {
  readonly credential: IDataObject;
  /** The folder of an installed n8n, whose nodes then replace the stand-ins. */
  readonly n8n: string | undefined;
}

/** A call of n8n's file store that fails once. */
export interface StoreFault {
  readonly attempt: number;
  readonly method: 'store' | 'getAsStream' | 'getMetadata';
}

export type Command = { readonly task: string } & (
  | {
      readonly kind: 'prepare';
      readonly workflows: Workflows;
      readonly faults: readonly Fault[];
      readonly prunes: boolean;
      readonly suspends: Installation['suspends'];
      readonly storeFails: StoreFault | undefined;
    }
  | { readonly kind: 'start'; readonly item: IDataObject }
  | { readonly kind: 'resume' }
  /** Returns the task's log, and forgets the task. */
  | { readonly kind: 'finish' }
);

export type Reply = RunEnd | 'crashed' | Log | undefined;

const REPOSITORY = resolve(__dirname, '../../..');
const built = createRequire(join(REPOSITORY, 'dist/index.js'));

/** Timers inherit this context, so it also covers what an execution has left behind. */
const currentLife = new AsyncLocalStorage<Life>();

/**
 * Keeps the scripts of a crashed execution from Redis, including those of its timers. Its reads still get a reply,
 * because the executions of a process share some of them, such as the reading of Redis's memory.
 */
function silenceCrashed(): void {
  const { prototype } = (built('./src/base/redis/client') as typeof Client).RedisClient;
  const { run } = prototype;
  prototype.run = function (...call) {
    const isOver = currentLife.getStore()?.isOver;
    return isOver ? new Promise<never>(() => undefined) : run.apply(this, call);
  };
}

type Method = (this: object, ...given: unknown[]) => Promise<unknown>;

/** The fault that is still to come for each task, and the engine that counts its attempts. */
const storeFaults = new WeakMap<Trial, StoreFault & { readonly engine: Engine }>();

function disturbStore(store: Record<StoreFault['method'], Method>): void {
  for (const method of ['store', 'getAsStream', 'getMetadata'] as const) {
    const original = store[method];
    store[method] = async (...given) => {
      const { trial } = currentLife.getStore() as Life;
      const fault = storeFaults.get(trial);
      if (fault?.method !== method || fault.attempt !== fault.engine.starts)
        return await original.apply(store, given);
      storeFaults.delete(trial);
      throw new Error('EIO: i/o error');
    };
  }
}

/** Makes each run of a node a point for faults. The journal wraps this type, so a kept step never gets here. */
function disturbed(type: INodeType): INodeType {
  async function execute(this: object, ...given: unknown[]) {
    // Node types that extend n8n's `Node` class, such as Wait, receive their context as an argument.
    const context = ('getNode' in this ? this : given[0]) as IExecuteFunctions;
    const life = currentLife.getStore() as Life;
    const { trial } = life;
    if (life.isOver) return await life.crash([]);
    const node = context.getNode();
    const [first] = (context.getExecuteData().data.main ?? []).flatMap((items) => items ?? []);
    const name = `${(first?.json.trail as string | undefined) ?? ''} ${node.name}`;
    const continues = node.notes === CONTINUES;
    const isWrite = node.parameters.method === 'POST';
    trial.writesOfRun = [];
    const fault = trial.reach({ of: 'node', name, isWrite, continues });
    if (fault === 'crash_before') return await life.crash([]);
    if (fault === 'error') throw new NodeOperationError(node, 'The node has failed');
    try {
      return await (type.execute as Method).apply(this, given);
    } finally {
      if (fault === 'crash_after' || life.isOver)
        await life.crash(isWrite && !life.isOver ? trial.writesOfRun.slice(-1) : []);
    }
  }
  return Object.create(type, { execute: { value: execute } }) as INodeType;
}

function loadRealNode(n8n: string, kind: string, version: number | undefined): INodeType {
  const load = createRequire(join(n8n, 'node_modules/n8n-nodes-base/index.js'));
  const known = load('./dist/known/nodes.json') as Record<string, LoadingDetails>;
  const { sourcePath, className } = known[kind] as LoadingDetails;
  const exported = load(`./${sourcePath}`) as Record<string, unknown>;
  const loaded = new (exported[className] as new () => INodeType | IVersionedNodeType)();
  return 'nodeVersions' in loaded ? loaded.getNodeType(version) : loaded;
}

async function loadNodeTypes(n8n: string | undefined): Promise<INodeTypes> {
  // Loading the credential types subscribes the package to n8n's lifecycle events.
  const loader = new PackageDirectoryLoader(REPOSITORY, [], [TRIGGER_TYPE]);
  await loader.loadAll();
  const types = new Map([[TRIGGER_TYPE, loader.getNode('agentSwarmTrigger').type as INodeType]]);
  const typeOf = (name: string, version?: number): INodeType => {
    if (!types.has(name)) {
      const kind = name.split('.')[1] as NodeKind;
      // The service speaks neither Slack's API nor SMTP.
      const isReal = n8n !== undefined && kind !== 'slack' && kind !== 'emailSend';
      const load = () => (isReal ? loadRealNode(n8n, kind, version) : STAND_INS[kind]);
      types.set(name, disturbed(CASE_NODES[name] ?? load()));
    }
    return types.get(name) as INodeType;
  };
  return { getByName: typeOf, getByNameAndVersion: typeOf, getKnownTypes: () => ({}) };
}

void serve(async ({ credential, n8n }: HostSettings) => {
  enableExpressions();
  await Container.get(BinaryDataService).init();
  const nodeTypes = await loadNodeTypes(n8n);
  const { endOf } = built('./nodes/lib/executions/executionEnd') as typeof ExecutionEnd;
  silenceCrashed();
  disturbStore(Container.get(BinaryDataService) as never);
  const lives = new Map<string, Life>();
  const tasks = new Map<string, { trial: Trial; engine: Engine }>();
  const service = await startService(lives);
  const variables = () => ({ service, life: currentLife.getStore()?.id });
  let lifeCount = 0;

  async function live(trial: Trial, run: () => Promise<IRun>): Promise<Reply> {
    const life = new Life(String((lifeCount += 1)), trial);
    lives.set(life.id, life);
    const ended = await Promise.race([life.crashed, currentLife.run(life, run)]);
    lives.delete(life.id);
    return ended ? endOf(ended) : 'crashed';
  }

  return async (command: Command): Promise<Reply> => {
    if (command.kind === 'prepare') {
      const engine = new Engine({ ...command, nodeTypes, credential, variables });
      const trial = new Trial(command.faults);
      if (command.storeFails) storeFaults.set(trial, { ...command.storeFails, engine });
      return void tasks.set(command.task, { engine, trial });
    }
    const { trial, engine } = tasks.get(command.task) as { trial: Trial; engine: Engine };
    switch (command.kind) {
      case 'start':
        return await live(trial, () => engine.start([{ json: command.item }]));
      case 'resume':
        return await live(trial, () => engine.resume());
      case 'finish':
        tasks.delete(command.task);
        return trial.log;
    }
  };
});

import type { INode, ITaskData } from 'n8n-workflow';

import { type Effect, getOrInsert, sha256 } from '../../../src/internal';
import { definitionOf } from '../executions/runDigests';
import { targetsOf } from '../executions/workflowGraph';
import type { WorkflowGraph } from '../n8nInternals/runData/nodeRuns';
import { asRepeatable, effectOf, nameKeyOf } from './effects';

export interface EffectRules {
  /** The `nameKeyOf` of each node that is safe to repeat. */
  readonly repeatable: readonly string[];
  /** Whether the node that has called this sub-workflow is one of them. */
  readonly isRepeatable: boolean;
  /** Whether the journal follows a task into its sub-workflows. */
  readonly follows: boolean;
}

export const idOf = ({ id, name }: INode): string => id || name;

/** What the journal needs to know about the nodes of a running workflow. */
export class StepWorkflow {
  private readonly byName: ReadonlyMap<string, INode>;
  private readonly byId: ReadonlyMap<string, INode>;
  private agents: ReadonlySet<string> | undefined;
  private readonly effects = new Map<string, Effect>();
  private readonly definitions = new Map<string, string>();

  constructor(
    readonly graph: WorkflowGraph,
    readonly rules: EffectRules,
  ) {
    this.byName = new Map(graph.nodes.map((node) => [node.name, node]));
    this.byId = new Map(graph.nodes.map((node) => [idOf(node), node]));
  }

  nodeNamed(name: string): INode | undefined {
    return this.byName.get(name);
  }

  nodeWithId(id: string): INode | undefined {
    return this.byId.get(id);
  }

  isRepeatable(name: string): boolean {
    return this.rules.isRepeatable || this.rules.repeatable.includes(nameKeyOf(name));
  }

  effectOf(node: INode): Effect {
    return getOrInsert(this.effects, node.name, () => {
      const own = effectOf(node);
      const effect = own === 'call' && !this.rules.follows ? 'write' : own;
      return this.isRepeatable(node.name) ? asRepeatable(effect) : effect;
    });
  }

  isTool(name: string): boolean {
    return this.graph.connections[name]?.ai_tool !== undefined;
  }

  /** Whether steps can run below those of a node, because it has tools or calls a sub-workflow. */
  hasParts(node: INode): boolean {
    this.agents ??= new Set(
      Object.values(this.graph.connections)
        .flatMap(({ ai_tool = [] }) => ai_tool.flatMap((links) => links ?? []))
        .map((link) => link.node),
    );
    return this.agents.has(node.name) || this.effectOf(node) === 'call';
  }

  /** Returns a node and its sub-nodes at any depth. */
  partsOf(name: string, withTools = true): INode[] {
    const names = new Set([name]);
    for (const each of names) {
      const below = this.graph.nodes.filter((node) =>
        targetsOf(this.graph, node.name, false).includes(each),
      );
      for (const node of below) if (withTools || !this.isTool(node.name)) names.add(node.name);
    }
    return [...names].flatMap((each) => this.nodeNamed(each) ?? []);
  }

  /** Hashes the settings that decide what a node does. Its tools are steps of their own. */
  definitionOf(name: string): string {
    return getOrInsert(this.definitions, name, () => {
      const parts = this.partsOf(name, false).map((node) => definitionOf({ ...node, ...IGNORED }));
      return sha256(JSON.stringify(parts.map((part) => JSON.stringify(part)).sort())).slice(0, 16);
    });
  }

  /** Names the nodes that a run's input has come from, in a way that survives renaming. */
  sourceOf(inputs: ITaskData['source'] = []): string {
    const nodes = inputs.flatMap((from) => this.nodeNamed(from?.previousNode ?? '') ?? []);
    return JSON.stringify(nodes.map(idOf));
  }

  /** Returns the nodes that `sourceOf` has named. One that has been removed is undefined. */
  sourcesIn(source: string): (INode | undefined)[] {
    return (JSON.parse(source) as string[]).map((id) => this.nodeWithId(id));
  }

  /** Whether the nodes that `sourceOf` has named still lead to a node. A tool gets its input from its agent. */
  isFedBy(name: string, source: string): boolean {
    const feeds = (node: INode | undefined) =>
      node && targetsOf(this.graph, node.name, true).includes(name);
    return this.isTool(name) || this.sourcesIn(source).every(feeds);
  }
}

/** What does not change a node's output, or is changed while an execution fails. */
const IGNORED = Object.fromEntries(
  'id name notes notesInFlow webhookId onError continueOnFail retryOnFail maxTries waitBetweenTries'
    .split(' ')
    .map((name) => [name, undefined]),
);

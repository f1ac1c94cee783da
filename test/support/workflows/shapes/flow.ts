import type { AINodeConnectionType } from 'n8n-workflow';

import type { CredentialReference, WorkflowDraft } from '../../n8n/n8nRecords';
import type { SwarmWorld } from '../../n8n/swarmWorld';
import { draft, nodesOf, publish, type Link, type NodeDraft } from '../../nodes/workflowNodes';
import { availableVersion } from './availableVersion';
import type { MockModels } from './mockModels';

export type CredentialType =
  'openAiApi' | 'anthropicApi' | 'googlePalmApi' | 'openRouterApi' | 'telegramApi';

/**
 * A node definition. `credential` names a credential type: when the workflow is published, the node gets a credential
 * of that type that points to the mock provider.
 */
export type Part = NodeDraft & { readonly credential?: CredentialType | undefined };

/** The resources that a test workflow (a "shape") shares with its sub-workflows. */
export interface Stage {
  readonly world: SwarmWorld;
  /** The workflow's name, which is also its queue name. Must be unique within `world`. */
  readonly name: string;
  /** The base URL of the mock provider's OpenAI API. */
  readonly url: string;
  readonly models: MockModels;
  credential(type: CredentialType): Promise<CredentialReference>;
}

/**
 * Builds a node from n8n's LangChain package.
 *
 * @throws NotAvailable if the n8n under test has no matching version
 */
export const ai = (
  name: string,
  type: string,
  version: number,
  parameters: object = {},
  credential?: CredentialType,
): Part => ({
  name,
  type: `@n8n/n8n-nodes-langchain.${type}`,
  typeVersion: availableVersion(type, version),
  parameters: parameters as NodeDraft['parameters'],
  credential,
});

/** Builds a node from `n8n-nodes-base`. Use a `typeVersion` that exists in n8n 2.0. */
export const core = (
  name: string,
  type: string,
  typeVersion: number,
  parameters: object = {},
): Part => ({
  name,
  type: `n8n-nodes-base.${type}`,
  typeVersion,
  parameters: parameters as NodeDraft['parameters'],
});

/** Builds a workflow with a single main path. Duplicate node names get a numeric suffix, as in the editor. */
export class Flow {
  readonly node: ReturnType<typeof nodesOf>;
  /** The name under which `post` counts the side effects of the nodes that are added next. */
  effectScope: string;
  private readonly parts: Part[] = [];
  private readonly links: Link[] = [];
  private last: string | undefined;

  /** @param text the prompt for the workflow's AI nodes, which may be an n8n expression */
  constructor(
    readonly stage: Stage,
    readonly text: string,
  ) {
    this.node = nodesOf(stage.world.credentials, stage.world.witness.url);
    this.effectScope = stage.name;
  }

  /** Appends a node to the main path, and returns its name. */
  append(part: Part): string {
    const name = this.add(part);
    if (this.last) this.links.push({ from: this.last, to: name });
    return (this.last = name);
  }

  /** Connects a sub-node to an input of the node `to`, and returns the sub-node's name. */
  attach(part: Part, to: string, as: AINodeConnectionType, input = 0): string {
    const from = this.add(part);
    this.links.push({ from, to, as, input });
    return from;
  }

  /** Adds a node without connections, such as a sticky note. */
  place(part: Part): void {
    this.add(part);
  }

  /** Continues the main path at an output of an earlier node, and returns the new node's name. */
  branch(from: string, output: number, part: Part): string {
    this.last = this.add(part);
    this.connect({ from, output, to: this.last });
    return this.last;
  }

  /** Adds a connection, by default from the end of the main path. */
  connect(link: Omit<Link, 'from'> & Partial<Link>): void {
    this.links.push({ from: this.last ?? '', ...link });
  }

  /**
   * Builds and publishes a sub-workflow, and returns its ID.
   *
   * @param inputs the parameters of its trigger, which by default accepts all data
   */
  async subWorkflow(build: (flow: Flow) => unknown, inputs?: Part['parameters']): Promise<string> {
    const flow = new Flow(this.stage, 'Add two and two.');
    flow.effectScope = this.effectScope;
    flow.append({ ...flow.node.called(), ...(inputs && { parameters: inputs }) });
    await build(flow);
    return await flow.publish();
  }

  /** Publishes the workflow, with `trigger` connected to its first node, and returns its ID. */
  async publish(trigger?: NodeDraft, settings = {}): Promise<string> {
    return (await publish(this.stage.world.n8n, await this.draft(trigger, settings))).id;
  }

  async draft(trigger?: NodeDraft, settings = {}): Promise<WorkflowDraft> {
    const { stage, parts, links } = this;
    const nodes = await Promise.all(
      parts.map(async ({ credential: type, ...node }) =>
        type ? { ...node, credentials: { [type]: await stage.credential(type) } } : node,
      ),
    );
    const start = trigger && { from: trigger.name, to: parts[0]?.name ?? '' };
    return draft(
      trigger ? stage.name : 'Sub-workflow',
      trigger ? [trigger, ...nodes] : nodes,
      start ? [start, ...links] : links,
      settings,
    );
  }

  private add(part: Part): string {
    const isTaken = (name: string) => this.parts.some((other) => other.name === name);
    let { name } = part;
    for (let number = 2; isTaken(name); number += 1) name = `${part.name} ${number}`;
    this.parts.push({ ...part, name });
    return name;
  }
}

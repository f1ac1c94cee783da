import type { AINodeConnectionType } from 'n8n-workflow';

import type { CredentialReference } from '../n8nRecords';
import type { SwarmWorld } from '../swarmWorld';
import { draft, nodesOf, publish, type Link, type NodeDraft } from '../workflowNodes';
import { availableVersion } from './availableVersion';
import type { MockModels } from './mockModels';

export type CredentialType = 'openAiApi' | 'anthropicApi' | 'googlePalmApi' | 'openRouterApi';

/** A node whose credential for the provider is created when its workflow is published. */
export type Part = NodeDraft & { readonly credential?: CredentialType | undefined };

/** What the workflows of one shape share. */
export interface Stage {
  readonly world: SwarmWorld;
  /** Unique in the world. Also the name of the queue. */
  readonly name: string;
  /** The provider's base URL for OpenAI. */
  readonly url: string;
  readonly models: MockModels;
  credential(type: CredentialType): Promise<CredentialReference>;
}

/** A node of n8n's AI package. @throws NotAvailable */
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

/** A node of n8n's base package, in a version that n8n 2.0 has. */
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

/** Builds a workflow with one main path. A node whose name is taken gets a number, as in the editor. */
export class Flow {
  readonly node: ReturnType<typeof nodesOf>;
  private readonly parts: Part[] = [];
  private readonly links: Link[] = [];
  private last: string | undefined;

  /** @param text the prompt of its nodes, which may be an expression */
  constructor(
    readonly stage: Stage,
    readonly text: string,
  ) {
    this.node = nodesOf(stage.world.credentials, stage.world.witness.url);
  }

  /** Adds a node to the end of the main path. @returns its name */
  append(part: Part): string {
    const name = this.add(part);
    if (this.last) this.links.push({ from: this.last, to: name });
    return (this.last = name);
  }

  /** Connects a sub-node to an input of its parent. @returns its name */
  attach(part: Part, to: string, as: AINodeConnectionType, input = 0): string {
    const from = this.add(part);
    this.links.push({ from, to, as, input });
    return from;
  }

  /** Publishes a sub-workflow. @returns its ID */
  async subWorkflow(build: (flow: Flow) => void): Promise<string> {
    const flow = new Flow(this.stage, 'Add two and two.');
    flow.append(flow.node.called());
    build(flow);
    return await flow.publish();
  }

  /** @param trigger goes before the first node. @returns the ID of the workflow */
  async publish(trigger?: NodeDraft): Promise<string> {
    const { stage, parts, links } = this;
    const nodes = await Promise.all(
      parts.map(async ({ credential: type, ...node }) =>
        type ? { ...node, credentials: { [type]: await stage.credential(type) } } : node,
      ),
    );
    const start = trigger && { from: trigger.name, to: parts[0]?.name ?? '' };
    const made = draft(
      trigger ? stage.name : 'Sub-workflow',
      trigger ? [trigger, ...nodes] : nodes,
      start ? [start, ...links] : links,
    );
    return (await publish(stage.world.n8n, made)).id;
  }

  private add(part: Part): string {
    const isTaken = (name: string) => this.parts.some((other) => other.name === name);
    let { name } = part;
    for (let number = 2; isTaken(name); number += 1) name = `${part.name} ${number}`;
    this.parts.push({ ...part, name });
    return name;
  }
}

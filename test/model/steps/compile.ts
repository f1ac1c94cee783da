import type { IConnections, INode, INodeParameters } from 'n8n-workflow';

import type { Block, Blocks, OnError, Request } from './blocks';

/*
 * Turns blocks into n8n workflows. Every item is `{ n, trail }`, and each node adds its name to the trail, so the body of
 * a write shows the whole way that its item has taken.
 */

export interface Graph {
  readonly nodes: INode[];
  readonly connections: IConnections;
}

/** The task's workflow and its sub-workflows, by ID. */
export type Workflows = Record<string, Graph>;

export const MAIN = 'main';
export const TRIGGER_TYPE = 'n8n-nodes-agent-swarm.agentSwarmTrigger';

const VERSIONS = {
  set: 3.4,
  if: 2.2,
  merge: 3.2,
  splitOut: 1,
  splitInBatches: 3,
  wait: 1.1,
  httpRequest: 4.2,
  slack: 1,
  emailSend: 1,
  executeWorkflow: 1.3,
  executeWorkflowTrigger: 1.1,
};
export type NodeKind = keyof typeof VERSIONS;

/** Marks the nodes and requests whose errors the workflow goes past. */
export const CONTINUES = 'continues';

const RETRY_ON_FAIL = { retryOnFail: true, maxTries: 2, waitBetweenTries: 1 };
const ERROR_OUTPUT = { onError: 'continueErrorOutput', notes: CONTINUES } as const;
const SETTINGS: Record<OnError, Partial<INode>> = {
  stops: {},
  retries: RETRY_ON_FAIL,
  continues: ERROR_OUTPUT,
  both: { ...RETRY_ON_FAIL, ...ERROR_OUTPUT },
};

const continues = (onError: OnError): boolean => SETTINGS[onError].onError !== undefined;

/** What the callers of a workflow mean for its nodes. */
interface Place {
  /** False below a node that n8n cannot suspend with its sub-workflow. */
  readonly canWait: boolean;
  /** Whether a caller goes past the workflow's errors. */
  readonly isForgiven: boolean;
}

type Output = readonly [node: string, index: number];

/** @param trigger the parameters of Agent Swarm Trigger */
export function compile(blocks: Blocks, trigger: INodeParameters): Workflows {
  const workflows: Workflows = {};
  const main = new Builder(workflows, MAIN, { canWait: true, isForgiven: false });
  main.graph.nodes.push({
    ...{ id: 'Trigger', name: 'Trigger', type: TRIGGER_TYPE, typeVersion: 5, position: [0, 0] },
    parameters: trigger,
    credentials: { agentSwarmApi: { id: 'swarm', name: 'swarm' } },
  });
  main.build(
    main.add('Items', 'splitOut', { fieldToSplitOut: 'data.items' }, [['Trigger', 0]]),
    blocks,
  );
  return workflows;
}

class Builder {
  readonly graph: Graph = { nodes: [], connections: {} };
  private first = '';

  constructor(
    private readonly workflows: Workflows,
    id: string,
    private readonly place: Place,
  ) {
    workflows[id] = this.graph;
  }

  build(first: string, blocks: Blocks, refusesOdd = false): void {
    this.first = first;
    const outputs = this.chain(blocks, [[first, 0]]);
    this.set('End', refusesOdd ? this.request({ kind: 'post' }, outputs, true) : outputs);
  }

  /** Adds a node, and returns its name, which is unique among all workflows. */
  add(
    label: string,
    kind: NodeKind,
    parameters: INodeParameters,
    from: readonly Output[],
    settings: Partial<INode> = {},
  ): string {
    const count = Object.values(this.workflows).flatMap(({ nodes }) => nodes).length;
    const name = `${label}${count}`;
    this.graph.nodes.push({
      ...{ id: name, name, type: `n8n-nodes-base.${kind}`, typeVersion: VERSIONS[kind] },
      // n8n runs the branches of a node from top to bottom.
      position: [0, count],
      parameters: JSON.parse(JSON.stringify(parameters).replaceAll('%NAME', name)) as never,
      ...(this.place.isForgiven && { notes: CONTINUES }),
      ...settings,
    });
    this.connect(from, name);
    return name;
  }

  private connect(from: readonly Output[], node: string, index = 0): void {
    for (const [source, output] of from) {
      const outputs = ((this.graph.connections[source] ??= {}).main ??= [[], []]);
      outputs[output]?.push({ node, type: 'main', index });
    }
  }

  private chain(blocks: Blocks, from: readonly Output[]): readonly Output[] {
    return blocks.reduce((outputs, block) => this.block(block, outputs), from);
  }

  private block(block: Block, from: readonly Output[]): readonly Output[] {
    switch (block.kind) {
      case 'set':
        return this.set('Set', from);
      case 'key':
        return this.set('Key', from, ` + '~' + Math.floor(Math.random() * 1e12)`);
      case 'lookBack':
        return this.set('LookBack', from, ` + ':' + $('${this.first}').item.json.n`);
      case 'split':
        return this.split(from);
      case 'wait': {
        if (!this.place.canWait) return from;
        const parameters = { resume: 'timeInterval', amount: 1, unit: 'hours' };
        return [[this.add('Wait', 'wait', parameters, from), 0]];
      }
      case 'if':
      case 'parallel':
        return this.branch(block, from);
      case 'loop':
        return this.loop(block, from);
      case 'call':
        return this.call(block, from);
      default:
        return this.request(block, from);
    }
  }

  private set(label: string, from: readonly Output[], suffix = '', item = '$json'): Output[] {
    return this.setJson(label, from, `{ n: ${item}.n, trail: ${item}.trail + ' %NAME'${suffix} }`);
  }

  private setJson(label: string, from: readonly Output[], json: string): Output[] {
    const jsonOutput = `={{ JSON.stringify(${json}) }}`;
    return [[this.add(label, 'set', { mode: 'raw', jsonOutput }, from), 0]];
  }

  private split(from: readonly Output[]): Output[] {
    const part = (at: number) => `{ n: $json.n + ${at}, trail: $json.trail + ' %NAME:${at}' }`;
    const parts = this.setJson('Parts', from, `{ parts: [${part(0)}, ${part(1)}] }`);
    return [[this.add('Split', 'splitOut', { fieldToSplitOut: 'parts' }, parts), 0]];
  }

  private branch(
    { kind, branches, merges = true }: Extract<Block, { branches: unknown }>,
    from: readonly Output[],
  ): readonly Output[] {
    const operator = { type: 'boolean', operation: 'true', singleValue: true };
    const conditions = {
      options: { caseSensitive: true, leftValue: '', typeValidation: 'strict', version: 2 },
      combinator: 'and',
      conditions: [{ id: 'even', leftValue: '={{ $json.n % 2 === 0 }}', rightValue: '', operator }],
    };
    const choice = kind === 'if' && this.add('If', 'if', { conditions }, from);
    const ends = branches.map((blocks, at) => this.chain(blocks, choice ? [[choice, at]] : from));
    return merges ? this.merge(ends) : ends.flat();
  }

  private merge(inputs: readonly (readonly Output[])[]): Output[] {
    const merge = this.add('Merge', 'merge', {}, []);
    inputs.forEach((outputs, index) => this.connect(outputs, merge, index));
    return [[merge, 0]];
  }

  private loop({ size, body }: Extract<Block, { kind: 'loop' }>, from: readonly Output[]) {
    const entry = this.set('Enter', from);
    // Without a reset, an inner loop would be done at once in the second pass of the outer loop.
    const options = { reset: `={{ $prevNode.name === '${entry[0]?.[0]}' }}` };
    const loop = this.add('Loop', 'splitInBatches', { batchSize: size, options }, entry);
    this.connect(this.set('Next', this.chain(body, [[loop, 1]])), loop);
    return [[loop, 0]] as const;
  }

  private call(block: Extract<Block, { kind: 'call' }>, from: readonly Output[]): Output[] {
    const { mode, body, onError = 'stops' } = block;
    const id = `sub${Object.keys(this.workflows).length}`;
    const parameters = { mode, workflowId: { __rl: true, mode: 'id', value: id } };
    const call = this.add('Call', 'executeWorkflow', parameters, from, SETTINGS[onError]);
    const sub = new Builder(this.workflows, id, {
      canWait: this.place.canWait && mode === 'once',
      isForgiven: this.place.isForgiven || continues(onError),
    });
    const start = sub.add('Start', 'executeWorkflowTrigger', { inputSource: 'passthrough' }, []);
    sub.build(start, body, continues(onError));
    return this.outputsOf(call, onError);
  }

  private request(
    { kind, onError = 'stops', hasEqualItems }: Request,
    from: readonly Output[],
    refusesOdd = continues(onError),
  ): Output[] {
    const rows = hasEqualItems ? this.set('Rows', from) : undefined;
    const input = rows ? this.setJson('Equal', rows, '{ ok: true }') : from;
    const item = rows ? `$('${rows[0]?.[0]}').item.json` : '$json';
    const query = [
      'life={{ $vars.life }}',
      `item={{ encodeURIComponent(JSON.stringify(${item})) }}`,
      ...(refusesOdd ? ['refusesOdd=1'] : []),
      ...(refusesOdd || this.place.isForgiven ? [`${CONTINUES}=1`] : []),
    ];
    const parameters = {
      method: kind === 'get' || kind === 'token' ? 'GET' : 'POST',
      url: `={{ $vars.service }}/${kind}/%NAME?${query.join('&')}`,
    };
    const type = kind === 'message' ? 'slack' : kind === 'mail' ? 'emailSend' : 'httpRequest';
    const label = kind.replace(/^./, (letter) => letter.toUpperCase());
    const node = this.add(label, type, parameters, input, SETTINGS[onError]);
    return this.outputsOf(node, onError, item);
  }

  /** @param item the expression for the data of a refused item */
  private outputsOf(node: string, onError: OnError, item?: string): Output[] {
    if (!continues(onError)) return [[node, 0]];
    return this.merge([[[node, 0]], this.set('Refused', [[node, 1]], '', item)]);
  }
}

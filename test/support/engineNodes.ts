import type { IExecuteFunctions, INodeExecutionData, INodeType } from 'n8n-workflow';

type Act = (items: INodeExecutionData[], context: IExecuteFunctions) => INodeExecutionData[];

function node(name: string, group: 'trigger' | 'transform', act: Act): INodeType {
  return {
    description: {
      displayName: name,
      name,
      group: [group],
      version: 1,
      description: name,
      defaults: { name },
      inputs: group === 'trigger' ? [] : ['main'],
      outputs: ['main'],
      properties: [{ displayName: 'Asked', name: 'asked', type: 'string', default: COMPUTED }],
    },
    execute(this: IExecuteFunctions) {
      return Promise.resolve([act(this.getInputData(), this)]);
    },
  };
}

/** An expression that n8n must evaluate, because no shortcut applies. */
export const COMPUTED = '={{ "pg:documents/" + $json.id }}';

export const passThrough = (name: string, group: 'trigger' | 'transform'): INodeType =>
  node(name, group, (items) =>
    items.map(({ json, binary }, item) => ({ json, binary, pairedItem: { item } })),
  );

/** Nodes that change items before they reach a node of the pack. */
export const betweenNodes = {
  'test.nothing': passThrough('nothing', 'transform'),
  /** Like Code or an AI Agent: new data, with paired items. */
  'test.replace': node('replace', 'transform', (items) =>
    items.map((_item, item) => ({ json: { other: item }, pairedItem: { item } })),
  ),
  /** Like a database row that names a task. */
  'test.lookup': node('lookup', 'transform', (items) =>
    items.map((_item, item) => ({ json: { key: 'own', queue: 'worker' }, pairedItem: { item } })),
  ),
  /** Two items for each item, paired. */
  'test.split': node('split', 'transform', (items) =>
    items.flatMap((_item, item) =>
      [1, 2].map((part) => ({ json: { part }, pairedItem: { item } })),
    ),
  ),
  /** Like Aggregate: one item for all, without pairing. */
  'test.aggregate': node('aggregate', 'transform', () => [{ json: { all: true }, pairedItem: [] }]),
  /** Evaluates an expression for each item, and outputs nothing. */
  'test.evaluate': node('evaluate', 'transform', (items, context) => {
    items.forEach((_item, index) => context.getNodeParameter('asked', index));
    return [];
  }),
} satisfies Record<string, INodeType>;

export type Between = keyof typeof betweenNodes;

import type { IExecuteFunctions, INodeType } from 'n8n-workflow';

import { ExecutionMeter } from '../../../../../nodes/lib/metering/executionMeter';
import { startMetering } from '../../../../../nodes/lib/metering/meterExecution';
import { forgetMissing, isMissing } from '../../../../../nodes/lib/n8nInternals/access/report';

afterEach(forgetMissing);

const AI = '@n8n/n8n-nodes-langchain.';
const plan = { trigger: 'Trigger', timeZone: 'UTC', maxMs: 0, reusesResponses: true };
const meter = new ExecutionMeter({ ...plan, tasks: [], prices: [] }, {} as never);

const contextOf = (workflow: object, more = {}) =>
  ({
    workflow,
    additionalData: { hooks: { addHandler: () => undefined } },
    getNode: () => ({ name: 'Node' }),
    getMode: () => 'trigger',
    getExecutionId: () => '1',
    ...more,
  }) as unknown as IExecuteFunctions;

/** Starts metering with a mock node type registry that returns `type` for every name. */
function start(type: object, more = {}) {
  const getByNameAndVersion = (_name: string) => type as INodeType;
  const registry = { getByNameAndVersion };
  const workflow = { nodeTypes: registry };
  const context = contextOf(workflow, more);
  startMetering(context, meter);
  return { context, workflow, registry, getByNameAndVersion };
}

test('metering wraps a node type without modifying the original type or the shared registry', () => {
  const execute = () => Promise.resolve([]);
  const type = { description: {}, execute };
  const { workflow, registry, getByNameAndVersion } = start(type);
  expect(workflow.nodeTypes.getByNameAndVersion(`${AI}openAi`).execute).not.toBe(execute);
  expect(type.execute).toBe(execute);
  expect(registry.getByNameAndVersion).toBe(getByNameAndVersion);
});

test.each([{}, { nodeTypes: {} }, Object.freeze({ nodeTypes: { getByNameAndVersion() {} } })])(
  'the workflow %j, whose node types cannot be wrapped, runs unmetered, and the incompatibility is reported',
  (workflow) => {
    const before = { ...workflow };
    startMetering(contextOf(workflow), meter);
    expect(workflow).toEqual(before);
    expect(isMissing('node_types')).toBe(true);
  },
);

test.each([
  ['agent', true],
  ['agentTool', true],
  ['chainLlm', false],
  ['outputParserAutofixing', false],
])(
  'for an output parser attached to the %s node, it is %s that metering intercepts its calls',
  async (parent, expected) => {
    const parser = {
      separator: ',',
      async parse(text: string, limit: number) {
        return text.split(this.separator, limit);
      },
    };
    const { parse } = parser;
    const type = { description: {}, supplyData: async () => ({ response: parser }) };
    const { workflow, context } = start(type, { parentNode: { type: AI + parent } });
    const wrapped = workflow.nodeTypes.getByNameAndVersion(`${AI}outputParserItemList`);
    expect((await wrapped.supplyData?.call(context as never, 0))?.response).toBe(parser);
    expect(parser.parse !== parse).toBe(expected);
    expect(await parser.parse('a,b,c', 2)).toEqual(['a', 'b']);
  },
);

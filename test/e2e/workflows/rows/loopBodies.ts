import { createTable } from '../../../support/workflows/editorRuns';
import { post } from '../../../support/workflows/retrySteps';
import type { Flow } from '../../../support/workflows/shapes';
import { ai, core } from '../../../support/workflows/shapes/flow';
import {
  bareAgent,
  byId,
  calculator,
  call,
  chatModel,
  type ModelOptions,
} from '../../../support/workflows/shapes/steps';

/* The bodies of loops as public templates have them. None knows whether a loop or the trigger runs it. */

export interface LoopBody {
  /** Appends the body. A branch that ends early is passed to `rejoin`, which leads it back to the loop. */
  build(flow: Flow, rejoin: (node: string, output?: number) => void): unknown;
  readonly rows?: readonly object[];
  /** The loop's Batch Size. n8n's loop ends for good when a pass outputs no item, so a filter needs all rows at once. */
  readonly batchSize?: number;
  /** Reads what the body has written elsewhere than to the mock service. */
  written?(flow: Flow): Promise<unknown>;
}

export const LEADS = [
  { company: 'Harbour Bakery', notes: 'Wants two ovens.', 'Job Title': 'Owner', score: 8 },
  { company: 'Müller & Söhne', notes: 'Line one\n"Line two"', 'Job Title': '', score: 2 },
  { company: '東京 Foods', notes: null, 'Job Title': 'Buyer', score: 9 },
];

const ECHO: ModelOptions = { answer: ({ text }) => `About ${text.slice(0, 70)}` };
const fenced = (value: object) => `\`\`\`json\n${JSON.stringify(value)}\n\`\`\``;
const inJson = (valueOf: (text: string) => object): ModelOptions => ({
  vendor: 'completions',
  answer: ({ text }) => fenced(valueOf(text)),
});
const SCHEMA = { schemaType: 'fromJson', jsonSchemaExample: '{"length": 4}' };
const ABOUT = '={{ $json.company }}: {{ $json.notes }}';
const WHOLE = '={{ JSON.stringify($json) }}';

function chain(flow: Flow, text = ABOUT, model = ECHO, more = {}): string {
  const name = flow.append(ai('Chain', 'chainLlm', 1.9, { promptType: 'define', text, ...more }));
  chatModel(flow, name, model);
  return name;
}

function agent(flow: Flow, text = ABOUT, more = {}): string {
  const name = bareAgent(flow, undefined, { text, ...more });
  chatModel(flow, name, ECHO);
  return name;
}

const code = (flow: Flow, jsCode: string, mode = 'runOnceForAllItems') =>
  flow.append(core('Code', 'code', 2, { mode, jsCode }));

/** Sends the whole row to the model, and outputs the row. */
function keepsRow(flow: Flow): void {
  const row = flow.append(core('Row', 'noOp', 1));
  chain(flow, WHOLE);
  flow.append(
    core('Keep', 'set', 3.4, { mode: 'raw', jsonOutput: `={{ $('${row}').item.json }}` }),
  );
}

const scoreAbove = (rightValue: number) => ({
  options: { caseSensitive: true, typeValidation: 'strict', version: 2 },
  combinator: 'and',
  conditions: [
    { leftValue: '={{ $json.score }}', rightValue, operator: { type: 'number', operation: 'gt' } },
  ],
});

const tables = new WeakMap<Flow, Awaited<ReturnType<typeof createTable>>>();

export const LOOP_BODIES = {
  'an agent with two columns': { build: (flow) => agent(flow) },
  'a prompt with the whole item': { build: (flow) => chain(flow, WHOLE) },
  'columns that are named like task fields': {
    rows: [
      { data: { url: 'a' }, ref: 'R-1', tenant: 'oak', swarm: 'bees', result: 1, task_id: 7 },
      { data: 'text', ref: '', tenant: null, swarm: { delivery: 'express' }, intent: 'buy' },
    ],
    build: (flow) =>
      chain(
        flow,
        '={{ $json.data.url }} {{ $json.ref }} {{ $json.tenant }} {{ $json.toJsonString() }}',
      ),
  },
  'rows that look like errors, and are passed on': {
    rows: [
      { error: 'Timeout', message: 'No response in 30 s' },
      { error: { code: 429 }, company: 'Sent again after Failed' },
    ],
    build: keepsRow,
  },
  'columns that are named like the keys of an item': {
    rows: [{ json: { a: 1 }, binary: 'no', pairedItem: 3, index: 0, agentSwarmTask: 'none' }],
    build: keepsRow,
  },
  'identical rows': { rows: [{ size: 1 }, { size: 2 }, { size: 1 }], build: keepsRow },
  'values that resemble references, lists and JSON': {
    rows: [
      { note: 'claim: the parcel is lost', link: 'claim:1042', raw: '{"a":1}', zip: '01067' },
      { text: '', list: [], nested: { list: [[], [null]] }, small: -1.5e-9, emoji: '👩‍💻\u0000' },
    ],
    build: keepsRow,
  },
  'a row with a long document': {
    rows: [{ page: 'All work and no play. '.repeat(15_000) }],
    build: keepsRow,
  },
  'automatic column mapping': {
    rows: LEADS.map(({ company, notes }) => ({ company, notes })),
    async build(flow) {
      const { world } = flow.stage;
      const name = `${world.keys.prefix} ${flow.effectScope}`;
      const table = await createTable(world.n8n, name, ['company', 'notes']);
      tables.set(flow, table);
      const columns = { mappingMode: 'autoMapInputData', value: {}, schema: [] };
      flow.append(core('Insert', 'dataTable', 1, { dataTableId: byId(table.id), columns }));
      chain(flow);
    },
    written: async (flow) =>
      (await tables.get(flow)?.read())?.map((row) => JSON.stringify(row)).sort(),
  },
  'a request with the whole item as its body, and a write of the answer': {
    build(flow) {
      const row = flow.append(core('Row', 'noOp', 1));
      flow.append(post(flow, 'Log', [], WHOLE));
      chain(
        flow,
        `={{ $('${row}').item.json["Job Title"] }} at {{ $('${row}').item.json.company }}`,
      );
      flow.append(
        post(flow, 'Save', [], `={{ { id: $('${row}').item.json.company, text: $json.text } }}`),
      );
      flow.append(
        core('Keep', 'set', 3.4, { mode: 'raw', jsonOutput: `={{ $('${row}').item.json }}` }),
      );
    },
  },
  'Edit Fields that keeps the other fields': {
    build(flow) {
      const assignments = [{ name: 'size', type: 'string', value: '={{ $json.score * 10 }}' }];
      flow.append(
        core('Edit', 'set', 3.4, { assignments: { assignments }, includeOtherFields: true }),
      );
      chain(flow, WHOLE);
    },
  },
  'Code for each item that changes and returns it': {
    build(flow) {
      code(
        flow,
        '$input.item.json.keys = Object.keys($json).join();\nreturn $input.item;',
        'runOnceForEachItem',
      );
      chain(flow, WHOLE);
    },
  },
  'Code for all items that returns them whole': {
    build(flow) {
      code(flow, 'for (const item of $input.all()) item.json.seen = true;\nreturn $input.all();');
      chain(flow, WHOLE);
    },
  },
  'Code that makes several items of the answer': {
    build(flow) {
      chain(flow);
      code(flow, "return $input.first().json.text.split(' ').map((word) => ({ json: { word } }));");
    },
  },
  'Split Out, a request for each part, and Aggregate': {
    rows: [{ tags: ['a', 'b', 'c'] }, { tags: ['d'] }],
    build(flow) {
      flow.append(core('Split', 'splitOut', 1, { fieldToSplitOut: 'tags' }));
      chain(flow, '=Explain {{ $json.tags }}');
      flow.append(core('Gather', 'aggregate', 1, { aggregate: 'aggregateAllItemData' }));
    },
  },
  'a Filter that drops a row': {
    batchSize: 10,
    build(flow) {
      flow.append(core('Filter', 'filter', 2.2, { conditions: scoreAbove(5) }));
      chain(flow);
    },
  },
  'a last node that always outputs data, if only an empty item': {
    build(flow) {
      keepsRow(flow);
      const filter = core('Filter', 'filter', 2.2, { conditions: scoreAbove(5) });
      flow.append({ ...filter, alwaysOutputData: true });
    },
  },
  'an If that skips a row': {
    build(flow, rejoin) {
      rejoin(flow.append(core('If', 'if', 2.2, { conditions: scoreAbove(5) })), 1);
      agent(flow);
    },
  },
  'a Switch with a prompt for each branch': {
    build(flow, rejoin) {
      const output = '={{ $json.score > 5 ? 0 : 1 }}';
      flow.append(core('Switch', 'switch', 3.2, { mode: 'expression', numberOutputs: 2, output }));
      rejoin(chain(flow, '=Call {{ $json.company }}'));
      flow.branch('Switch', 1, core('Low', 'noOp', 1));
      chain(flow, '=Mail {{ $json.company }}');
    },
  },
  'an agent with a tool, and a Wait': {
    build(flow) {
      calculator(flow, agent(flow));
      flow.append(core('Wait', 'wait', 1.1, { amount: 0.1, unit: 'seconds' }));
    },
  },
  'an agent with the default prompt and session': {
    rows: [
      { chatInput: 'Hello', sessionId: 'ada' },
      { chatInput: 'Good day', sessionId: 'ben' },
    ],
    build(flow) {
      const root = flow.append(ai('Agent', 'agent', 3.1));
      chatModel(flow, root, ECHO);
      flow.attach(ai('Memory', 'memoryBufferWindow', 1.3), root, 'ai_memory');
    },
  },
  'a structured output': {
    build(flow) {
      const model = inJson((text) => ({ output: { length: text.length } }));
      const root = chain(flow, ABOUT, model, { hasOutputParser: true });
      flow.attach(ai('Parser', 'outputParserStructured', 1.3, SCHEMA), root, 'ai_outputParser');
    },
  },
  'Information Extractor': {
    build(flow) {
      const root = flow.append(
        ai('Extract', 'informationExtractor', 1.2, { text: ABOUT, ...SCHEMA }),
      );
      chatModel(
        flow,
        root,
        inJson((text) => ({ length: text.length })),
      );
    },
  },
  'a sub-workflow that accepts all data': {
    build: (flow) => call(flow, (inner) => chain(inner, WHOLE)),
  },
  'a sub-workflow with typed inputs': {
    async build(flow) {
      const values = [{ name: 'name' }];
      const id = await flow.subWorkflow((inner) => chain(inner, '=Greet {{ $json.name }}'), {
        inputSource: 'workflowInputs',
        workflowInputs: { values },
      });
      const schema = [{ id: 'name', displayName: 'name', type: 'string', display: true }];
      const value = { name: '={{ $json.company }}' };
      const part = flow.node.call(id);
      const workflowInputs = { mappingMode: 'defineBelow', value, schema };
      flow.append({ ...part, parameters: { ...part.parameters, workflowInputs } });
    },
  },
} satisfies Record<string, LoopBody>;

import {
  type IDataObject,
  type IExecuteFunctions,
  type IHttpRequestMethods,
  type INodeExecutionData,
  type INodeType,
  type INodeTypeDescription,
  type JsonObject,
  NodeApiError,
  NodeOperationError,
  parseErrorMetadata,
} from 'n8n-workflow';

import type { NodeKind } from './compile';

/*
 * Small versions of n8n's nodes, because the model level has n8n's engine but not its nodes. They take the same
 * parameters, and call their context as the nodes of n8n 2.40.7 do.
 */

type Items = INodeExecutionData[];
type Execute = (context: IExecuteFunctions, items: Items) => Items[] | Promise<Items[]>;

function node(
  parameters: readonly string[],
  execute: Execute,
  description: Partial<INodeTypeDescription> = {},
): INodeType {
  return {
    description: {
      ...{ displayName: '', name: '', description: '', group: [], version: 1, defaults: {} },
      inputs: ['main'],
      outputs: ['main'],
      properties: parameters.map((name) => ({
        displayName: name,
        name,
        type: 'json',
        default: '',
      })),
      ...description,
    },
    async execute() {
      return await execute(this, this.getInputData());
    },
  };
}

const TWO: ['main', 'main'] = ['main', 'main'];
const itemOf = (json: unknown, item: number): INodeExecutionData => ({
  json: json as IDataObject,
  pairedItem: { item },
});

function send(context: IExecuteFunctions, index: number): Promise<unknown> {
  const method = context.getNodeParameter('method', index) as IHttpRequestMethods;
  const uri = context.getNodeParameter('url', index) as string;
  // eslint-disable-next-line @typescript-eslint/no-deprecated -- n8n's HTTP Request node uses this helper
  return context.helpers.request({ method, uri, json: true });
}

function failedItem(context: IExecuteFunctions, cause: unknown, itemIndex: number) {
  const error = new NodeApiError(context.getNode(), cause as JsonObject, { itemIndex });
  if (!context.continueOnFail()) throw error;
  return itemOf({ error: error.message }, itemIndex);
}

const sendAtOnce: Execute = async (context, items) => {
  const responses = await Promise.allSettled(items.map((_item, index) => send(context, index)));
  return [
    responses.map((response, index) =>
      response.status === 'fulfilled'
        ? itemOf(response.value, index)
        : failedItem(context, response.reason, index),
    ),
  ];
};

const sendInTurn =
  (translate = (error: unknown) => error): Execute =>
  async (context, items) => {
    const output: Items = [];
    for (const index of items.keys()) {
      const item = await send(context, index).then(
        (response) => itemOf(response, index),
        (error: unknown) => failedItem(context, translate(error), index),
      );
      output.push(item);
    }
    return [output];
  };

/** The package reads a number in the error of Send Email as an SMTP code, and 503 is then no outage. */
const SMTP_REPLIES: Readonly<Record<number, string>> = {
  503: '421 4.7.0 Try again later',
  429: '454 Throttling failure: Maximum sending rate exceeded.',
  409: '550 5.1.1 User unknown',
};

function asSmtpError(error: unknown): unknown {
  const response = SMTP_REPLIES[(error as { statusCode: number }).statusCode];
  if (!response) return error;
  const fields = { code: 'EMESSAGE', response, responseCode: parseInt(response) };
  return Object.assign(new Error(`Message failed: ${response}`), fields);
}

const loop: Execute = (context, items) => {
  const state = context.getContext('node') as { left?: Items; done: Items; source: never };
  const { reset } = context.getNodeParameter('options', 0) as { reset: boolean };
  const sourceOverwrite = context.getInputSourceData();
  const paired = items.map(({ json }, item) => ({ json, pairedItem: { item, sourceOverwrite } }));
  if (!state.left || reset) Object.assign(state, { left: paired, done: [] });
  else state.done = [...state.done, ...paired];
  const batch = state.left?.splice(0, context.getNodeParameter('batchSize', 0) as number) ?? [];
  return batch.length > 0 ? [[], batch] : [state.done, []];
};

async function callWorkflow(context: IExecuteFunctions, items: Items): Promise<Items> {
  const { value: id } = context.getNodeParameter('workflowId', 0) as { value: string };
  const parentExecution = {
    executionId: context.getExecutionId(),
    workflowId: String(context.getWorkflow().id),
    shouldResume: true,
  };
  const options = { parentExecution, executionMode: context.getMode() };
  const { executionId, data } = await context.executeWorkflow({ id }, items, undefined, options);
  const metadata = { subExecution: { executionId, workflowId: id } };
  return (data[0] ?? []).map((item) => Object.assign(item, { metadata }));
}

async function callOnce(context: IExecuteFunctions, items: Items): Promise<Items> {
  try {
    const output = await callWorkflow(context, items);
    context.setMetadata({ ...output[0]?.metadata, subExecutionsCount: 1 });
    return output.map(({ json }, index) => itemOf(json, index % items.length));
  } catch (error) {
    if (!context.continueOnFail()) throw error;
    return [{ ...errorItemOf(error as Error), pairedItem: items.map((_item, item) => ({ item })) }];
  }
}

const errorItemOf = (error: Error): INodeExecutionData => ({
  json: { error: error.message },
  metadata: parseErrorMetadata(error),
});

const call: Execute = async (context, items) => {
  if (context.getNodeParameter('mode', 0) === 'once') return [await callOnce(context, items)];
  const output: Items = [];
  for (const [itemIndex, item] of items.entries()) {
    const returned = await callWorkflow(context, [item]).catch((cause: unknown) => {
      const error = cause as Error;
      if (context.continueOnFail()) return [errorItemOf(error)];
      const message = `Error executing workflow with item at index ${itemIndex}`;
      const details = { message, description: error.message, itemIndex };
      throw new NodeOperationError(context.getNode(), error, details);
    });
    output.push(
      ...returned.map((each) => Object.assign(each, { pairedItem: { item: itemIndex } })),
    );
  }
  context.setMetadata({ subExecutionsCount: items.length });
  return [output];
};

const branch: Execute = (context, items) => {
  const outputs: [Items, Items] = [[], []];
  items.forEach(({ json }, index) => {
    const isTrue = context.getNodeParameter('conditions.conditions[0].leftValue', index);
    outputs[isTrue ? 0 : 1].push(itemOf(json, index));
  });
  return outputs;
};

const splitOut: Execute = (context, items) => {
  const path = (context.getNodeParameter('fieldToSplitOut', 0) as string).split('.');
  const listIn = (json: IDataObject) =>
    path.reduce((value, name) => value[name] as IDataObject, json) as unknown as unknown[];
  return [items.flatMap(({ json }, index) => listIn(json).map((part) => itemOf(part, index)))];
};

export const STAND_INS: Record<NodeKind, INodeType> = {
  set: node(['jsonOutput'], (context, items) => [
    items.map((_item, index) =>
      itemOf(JSON.parse(context.getNodeParameter('jsonOutput', index) as string), index),
    ),
  ]),
  if: node(['conditions'], branch, { outputs: TWO }),
  merge: node([], (context) => [[0, 1].flatMap((input) => context.getInputData(input))], {
    inputs: TWO,
    requiredInputs: 1,
  }),
  splitOut: node(['fieldToSplitOut'], splitOut),
  splitInBatches: node(['batchSize', 'options'], loop, { outputs: TWO }),
  wait: node(['resume'], async (context, items) => {
    await context.putExecutionToWait(new Date(Date.now() + 3_600_000));
    return [items];
  }),
  httpRequest: node(['method', 'url'], sendAtOnce),
  slack: node(['method', 'url'], sendInTurn()),
  emailSend: node(['method', 'url'], sendInTurn(asSmtpError)),
  executeWorkflow: node(['mode', 'workflowId'], call),
  executeWorkflowTrigger: node([], (_context, items) => [items], { inputs: [] }),
};

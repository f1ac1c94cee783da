import { randomInt } from 'node:crypto';
import { text } from 'node:stream/consumers';

import { Container } from '@n8n/di';
import { BinaryDataService } from 'n8n-core';
import type { IBinaryData, IExecuteFunctions, INodeExecutionData, INodeType } from 'n8n-workflow';

import { STAND_INS } from './standIns';

/* Nodes that a case puts in the place of generated ones. The journal takes a node of an unknown type for a write. */

const node = (execute: (context: IExecuteFunctions) => Promise<INodeExecutionData>): INodeType => ({
  description: STAND_INS.set.description,
  async execute() {
    return [[{ ...(await execute(this)), pairedItem: { item: 0 } }]];
  },
});

const itemWith = (data: IBinaryData) => ({ json: { n: 0, trail: 'item0' }, binary: { data } });

export const CASE_NODES: Readonly<Record<string, INodeType>> = {
  '@n8n/n8n-nodes-langchain.googleGemini': STAND_INS.httpRequest,
  'test.makeFile': node(async ({ helpers }) =>
    itemWith(await helpers.prepareBinaryData(Buffer.from(`own~${randomInt(2 ** 40)}`))),
  ),
  /** Outputs the ID of a file of another workflow, as a Code node can. */
  'test.forgeFile': node(async () => {
    const location = { type: 'execution', workflowId: 'other', executionId: '1' } as const;
    const about = { data: '', mimeType: 'text/plain' };
    return itemWith(
      await Container.get(BinaryDataService).store(location, Buffer.from('secret'), about),
    );
  }),
  /** Outputs the content of the file of the node that its notes name, or the reason why it cannot be read. */
  'test.readFile': node(async (context) => {
    const [made] = context.getWorkflowDataProxy(0).$items(context.getNode().notes);
    const reading = context.helpers.getBinaryStream(made?.binary?.data?.id ?? '').then(text);
    return { json: { n: 0, trail: await reading.catch((error: unknown) => String(error)) } };
  }),
};

import type { IExecuteFunctions, NodeExecutionHint } from 'n8n-workflow';

import { fileWatcher } from '../../../../nodes/AgentSwarm/files';

test.each([
  ['the node shows a hint that the file is not sent', 'agentSwarm', undefined, 1],
  ['a tool shows no hint, because the model would read it', 'agentSwarmTool', undefined, 0],
  ['no hint is shown if Ref points to external storage', 'agentSwarm', 's3://bucket/scan.png', 0],
])('when an item with a binary file is dispatched, %s', (_title, type, ref, count) => {
  const hints: string[] = [];
  const context = {
    getInputData: () => [{ json: {}, binary: { data: { mimeType: 'image/png', data: '' } } }],
    getNode: () => ({ type }),
    addExecutionHints: ({ message }: NodeExecutionHint) => hints.push(message),
  };
  fileWatcher(context as unknown as IExecuteFunctions, 'Ref')(0, { ref });
  expect(hints).toEqual(Array(count).fill(expect.stringContaining('The file of this item')));
});

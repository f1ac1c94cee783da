import type { INode } from 'n8n-workflow';

import { sharesUnsavedState } from '../../../../../nodes/lib/steps/unsavedState';

const node = (type: string, parameters = {}) => ({ type, parameters }) as INode;
const core = (kind: string, parameters = {}) => node(`n8n-nodes-base.${kind}`, parameters);
const ai = (kind: string, parameters = {}) => node(`@n8n/n8n-nodes-langchain.${kind}`, parameters);

const NODES = {
  'static data': core('code', { jsCode: "$getWorkflowStaticData('global').rows = []" }),
  'static data in a tool': ai('toolCode', { jsCode: "return $getWorkflowStaticData('global').n" }),
  'other code': core('code', { jsCode: 'return $input.all()' }),
  'an insert': ai('vectorStoreInMemory', { mode: 'insert' }),
  'a search': ai('vectorStoreInMemory', { mode: 'retrieve-as-tool' }),
  'an old insert': ai('vectorStoreInMemoryInsert'),
  'an old search': ai('vectorStoreInMemoryLoad'),
  'an insert in Qdrant': ai('vectorStoreQdrant', { mode: 'insert' }),
  'a search in Qdrant': ai('vectorStoreQdrant', { mode: 'load' }),
  'a file write': core('readWriteFile', { operation: 'write' }),
  'a file read': core('readWriteFile', { operation: 'read' }),
  'a command': core('executeCommand'),
};

test.each<[keyof typeof NODES, keyof typeof NODES, boolean]>([
  ['static data', 'static data in a tool', true],
  ['static data', 'other code', false],
  ['other code', 'static data', false],
  ['an insert', 'a search', true],
  ['an old insert', 'an old search', true],
  ['a search', 'a search', false],
  ['an insert in Qdrant', 'a search in Qdrant', false],
  ['a file write', 'a file read', true],
  ['a file write', 'a command', true],
  ['a command', 'a file read', true],
  ['a file write', 'a file write', false],
  ['a file read', 'a file read', false],
  ['a file write', 'a search', false],
])('%s before the failure and %s after it share unsaved state: %s', (ran, ahead, expected) => {
  expect(sharesUnsavedState([NODES[ran]], [NODES[ahead]])).toBe(expected);
});

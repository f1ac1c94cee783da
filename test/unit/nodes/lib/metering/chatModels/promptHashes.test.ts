import { isStatelessCall } from '../../../../../../nodes/lib/metering/chatModels/promptHashes';

test.each<[boolean, object]>([
  [true, { tools: undefined, previous_response_id: undefined, container: undefined }],
  [true, { tools: [{ type: 'function', name: 'sum' }] }],
  [true, { tools: [{ name: 'sum', parameterDefinitions: {} }] }],
  [true, { tools: [{ functionDeclarations: [{ name: 'sum' }] }] }],
  [false, { tools: [{ type: 'function', name: 'sum' }, { type: 'code_interpreter' }] }],
  [false, { tools: [{ type: 'web_search_20250305', name: 'web_search' }] }],
  [false, { tools: [{ googleSearch: {} }] }],
  [false, { conversation: 'c' }],
])('isStatelessCall returns %s for the parameters %j', (expected, params) => {
  expect(isStatelessCall('m', { invocation_params: { ...params } })).toBe(expected);
});

import type { INode } from 'n8n-workflow';

import {
  checkStepOptions,
  readRepeatable,
  readRetryFrom,
  waitsForTools,
} from '../../../../nodes/AgentSwarmTrigger/stepOptions';

const trigger = (retries = {}, typeVersion = 5) =>
  ({
    type: 'n8n-nodes-agent-swarm.agentSwarmTrigger',
    typeVersion,
    parameters: { retries },
  }) as unknown as INode;
const node = (name: string, kind = 'httpRequest') =>
  ({ name, type: `n8n-nodes-base.${kind}`, parameters: {} }) as INode;
const NODES = ['Get Token', 'Search', 'Find, Then Rank'].map((name) => node(name));

test.each([
  [3, 'trigger', false],
  [4, 'failed_node', false],
  [5, 'last_write', true],
])('the defaults of version %d are %s and %s', (version, retryFrom, waits) => {
  const given = trigger({}, version);
  expect([readRetryFrom(given), waitsForTools(given)]).toEqual([retryFrom, waits]);
});

test('a task that is never retried does not wait for a tool', () => {
  expect(waitsForTools(trigger({ ifRunFails: 'dead_letter' }))).toBe(false);
});

test.each([
  ['Get Token, Search'],
  ['get token;SEARCH,'],
  [' Get Token \r\n\r\nSearch\n'],
  ['"Get Token", “Search”'],
  [['Get Token', 'Search']],
])('the safe nodes can be written as %j', (repeatableNodes) => {
  const given = trigger({ repeatableNodes });
  checkStepOptions(given, NODES);
  expect(readRepeatable(given, NODES)).toEqual(['get token', 'search']);
});

test('the name of a safe node can contain a comma', () => {
  expect(readRepeatable(trigger({ repeatableNodes: 'Find, Then Rank\nSearch' }), NODES)).toEqual([
    'find, then rank',
    'search',
  ]);
});

test('an unknown name is refused, unless a sub-workflow may have that node', () => {
  const given = trigger({ repeatableNodes: 'Search, Get Tokn' });
  expect(() => checkStepOptions(given, NODES)).toThrow(
    /Nodes That Are Safe to Repeat.*"Get Tokn".*no such node/,
  );
  expect(() => checkStepOptions(given, [...NODES, node('Call', 'executeWorkflow')])).not.toThrow();
});

test.each([
  [{ retryFrom: 'lastWrite' }, 'Retry From'],
  [{ atToolRateLimit: true }, 'When a Tool Is Rate Limited'],
])('%j is refused with the name of its field', (retries, field) => {
  expect(() => checkStepOptions(trigger(retries), NODES)).toThrow(field);
});

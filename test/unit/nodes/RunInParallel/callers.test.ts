import type { INode } from 'n8n-workflow';

import type { ChainLink } from '../../../../nodes/lib/n8nInternals/otherExecutions/callChain';
import { awaitsResponse, findWaitingCaller } from '../../../../nodes/RunInParallel/callers';

const node = (type: string, parameters: object = {}, more: Partial<INode> = {}) =>
  ({ name: type, type: `n8n-nodes-base.${type}`, typeVersion: 2, parameters, ...more }) as INode;

/** Builds one execution for a chain of workflow calls. By default, the execution has run all `nodes` in order. */
const link = (mode: ChainLink['mode'], nodes: INode[], more: Partial<ChainLink> = {}) => ({
  ...{ id: '1', status: undefined, workflowId: 'sub', connections: {}, isDetached: false },
  ...{ mode, nodes, ran: nodes.map(({ name }) => name), ...more },
});

const hook = (responseMode?: string) => node('webhook', { responseMode });
const chat = (responseMode?: string) => node('chatTrigger', { options: { responseMode } });
const wait = (resume: string, responseMode?: string) => node('wait', { resume, responseMode });
const call = (parameters: object = {}, more?: Partial<INode>) =>
  node('executeWorkflow', { workflowId: { value: 'sub' }, ...parameters }, more);
const each = (parameters: object = {}, more?: Partial<INode>) =>
  call({ mode: 'each', ...parameters }, { name: 'Each', ...more });
const SUB = link('integrated', []);
const request = (...nodes: INode[]) => [link('webhook', nodes)];
const calledBy = (...nodes: INode[]) => [SUB, link('trigger', nodes)];

test.each<[string, ChainLink[], string]>([
  ['a chat with its defaults', request(chat()), 'chatTrigger'],
  ['a streaming webhook', request(hook('streaming')), 'webhook'],
  ['a response mode from an expression', request(hook('={{ $vars.mode }}')), 'webhook'],
  ['a form', request(node('formTrigger', { responseMode: 'lastNode' })), 'formTrigger'],
  ['a chat after a timed wait', request(chat(), wait('timeInterval')), 'chatTrigger'],
  [
    'a chat before a disabled Wait node',
    request(chat(), { ...wait('webhook'), disabled: true }),
    'chatTrigger',
  ],
  ['a resumed form', [link('trigger', [node('cron'), wait('form', 'lastNode')])], '"wait"'],
  ['Chat Hub', [link('chat', [])], 'Chat Hub'],
  ['an evaluation', [link('evaluation', [])], 'evaluation'],
  ['a per-item sub-workflow call', calledBy(call(), each()), 'Each'],
  [
    'a per-item call whose workflow ID is an expression',
    calledBy(call(), each({ workflowId: '={{ 1 }}' })),
    'Each',
  ],
  [
    'a per-item call two levels up',
    [SUB, link('integrated', [call()]), link('trigger', [each()])],
    'Each',
  ],
  ['a chat that calls the sub-workflow once', [SUB, ...request(chat(), call())], 'chatTrigger'],
  ['a tool', calledBy(call(), node('toolWorkflow', { workflowId: 'sub' })), 'toolWorkflow'],
  ['an unknown caller', [SUB], 'The caller'],
])(
  'Run in Parallel waits without suspending the execution when its caller is %s',
  (_name, chain, caller) => {
    expect(findWaitingCaller(chain, { isWorker: false })?.name).toContain(caller);
  },
);

test.each<[string, ChainLink[]]>([
  ['a webhook that responds immediately', request(hook())],
  ['Respond to Webhook', request(hook('responseNode'))],
  ['a chat with response nodes', request(chat('responseNodes'))],
  ['a chat that did not start the execution', request(hook(), chat())],
  ['a chat that was answered at a Wait node', request(chat(), wait('webhook'))],
  ['a manual retry of a chat', [link('retry', [chat()])]],
  ['a single sub-workflow call', calledBy(call())],
  [
    'a single call beside a loop over another workflow',
    calledBy(call(), each({ workflowId: 'x' })),
  ],
  ['a single call beside a disabled loop', calledBy(call(), each({}, { disabled: true }))],
  ['a call that does not wait', [link('integrated', [], { isDetached: true })]],
])('outside a worker, Run in Parallel may suspend an execution with %s', (_name, chain) => {
  expect(findWaitingCaller(chain, { isWorker: false })).toBeUndefined();
});

describe('on a worker, a request that waits for Respond to Webhook', () => {
  const [start, respond] = [hook('responseNode'), node('respondToWebhook')];
  const waits = (chain: ChainLink[]) => findWaitingCaller(chain, { isWorker: true }) !== undefined;
  const connected = (from: string, to: string) => ({
    ran: ['webhook'],
    connections: { [from]: { main: [[{ node: to, type: 'main' as const, index: 0 }]] } },
  });

  test('prevents suspension until Respond to Webhook has run', () => {
    expect(waits([link('webhook', [start, respond], { ran: ['webhook'] })])).toBe(true);
    expect(waits(request(start, respond))).toBe(false);
    expect(waits(request(start, respond, wait('webhook', 'responseNode')))).toBe(true);
  });

  test('lets a sub-workflow suspend only if the parent workflow has already responded', () => {
    const chain = (from: string, to: string) => [
      SUB,
      link('webhook', [start, respond, call()], connected(from, to)),
    ];
    expect(waits(chain('executeWorkflow', 'respondToWebhook'))).toBe(true);
    expect(waits(chain('respondToWebhook', 'executeWorkflow'))).toBe(false);
  });
});

const RESPOND = node('respondToWebhook');
const PAGES = [node('formTrigger'), node('form')];

test.each<[string, ChainLink[]]>([
  ['a chat', request(chat())],
  ['a chat with response nodes', request(chat('responseNodes'))],
  ['Chat Hub', [link('chat', [])]],
  ['a webhook that responds with the last node', request(hook('lastNode'))],
  [
    'a webhook before Respond to Webhook',
    [link('webhook', [hook('responseNode'), RESPOND], { ran: ['webhook'] })],
  ],
  ['a form that responds at the end', request(node('formTrigger', { responseMode: 'lastNode' }))],
  ['a form before its next page', [link('webhook', PAGES, { ran: ['formTrigger'] })]],
  ['a request to a Wait node', [link('trigger', [node('cron'), wait('webhook', 'lastNode')])]],
  ["a chat's tool", [SUB, ...request(chat(), node('toolWorkflow', { workflowId: 'sub' }))]],
  ['an MCP client in queue mode', [SUB, ...request(node('mcpTrigger'))]],
  ['an MCP client in regular mode', [SUB]],
])('%s awaits a response', (_name, chain) => {
  expect(awaitsResponse(chain, undefined)).toBe(true);
});

test.each<[string, ChainLink[]]>([
  ['a webhook that responds immediately', request(hook())],
  ['a webhook after Respond to Webhook', request(hook('responseNode'), RESPOND)],
  ['a form after its last page', request(...PAGES)],
  ['a list that is started in the editor', [link('manual', [node('manualTrigger')])]],
  ['a schedule that calls a sub-workflow per item', calledBy(each())],
  ["a task's tool", calledBy(node('toolWorkflow', { workflowId: 'sub' }))],
  ['an evaluation', [link('evaluation', [])]],
  ['a call that does not wait', [link('integrated', [], { isDetached: true })]],
])('%s awaits no response', (_name, chain) => {
  expect(awaitsResponse(chain, undefined)).toBe(false);
});

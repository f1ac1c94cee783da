import type { INode } from 'n8n-workflow';

import { effectOf } from '../../../../../nodes/lib/steps/effects';
import type { Effect } from '../../../../../src/engine/tasks/steps/step';

const node = (type: string, parameters = {}) => ({ type, parameters }) as INode;
const core = (kind: string, parameters = {}) => node(`n8n-nodes-base.${kind}`, parameters);
const ai = (kind: string, parameters = {}) => node(`@n8n/n8n-nodes-langchain.${kind}`, parameters);
const own = (operation: string) => node('n8n-nodes-agent-swarm.agentSwarm', { operation });
const sql = (query: string) => core('postgres', { operation: 'executeQuery', query });
const code = (jsCode: string) => core('code', { jsCode });
const http = (method: string, url = 'https://shop.test/search') =>
  core('httpRequest', { method, url });

const NODES: Record<Effect, Record<string, INode>> = {
  read: {
    'HTTP GET': http('GET'),
    'HTTP GET as a tool': core('httpRequestTool'),
    'Get Rows': core('googleSheets', { operation: 'read' }),
    'Get Many': core('gmail', { operation: 'getAll' }),
    'a search in a vector store': ai('vectorStoreQdrant', { mode: 'retrieve-as-tool' }),
    SELECT: sql('=select * from orders where id = {{ $json.id }}'),
    WITH: sql('WITH open AS (SELECT id FROM "orders") SELECT * FROM open'),
    'Task: Get': own('get'),
  },
  write: {
    'HTTP POST, whatever its path': http('POST'),
    'a method from an expression': http('={{ $json.method }}'),
    'a community node, whatever its operation': node('n8n-nodes-shop.shop', { operation: 'get' }),
    'a node without an operation': core('executeCommand'),
    'an operation from an expression': core('gmail', { operation: '={{ "get" }}' }),
    'Get or Create': core('hubspot', { operation: 'getOrCreate' }),
    'Find and Update': core('mongoDb', { operation: 'findOneAndUpdate' }),
    'SELECT INTO': sql('select * into archive from orders'),
    'DELETE within WITH': sql('with gone as (delete from orders returning id) select * from gone'),
    'a SQL function': sql('select send_invoice(7)'),
    'a SQL table function': sql('select * from send_invoice(7)'),
    'code that sends a request': code('await this.helpers.httpRequest({}); return []'),
    'code that keeps static data': code("$getWorkflowStaticData('global').n++"),
    'a wait for a form': core('wait', { resume: 'form' }),
    'Remove Duplicates across executions': core('removeDuplicates', {
      operation: 'removeItemsSeenInPreviousExecutions',
    }),
    'a sub-workflow that nobody waits for': core('executeWorkflow', {
      options: { waitForSubWorkflow: false },
    }),
    'a generated image': ai('openAi', { resource: 'image', operation: 'generate' }),
  },
  local: {
    Set: core('set'),
    'code that maps its items': code('return $input.all().map(({ json }) => json)'),
    'a wait for a time': core('wait', { resume: 'timeInterval' }),
    'Remove Duplicates within its input': core('removeDuplicates', {
      operation: 'removeDuplicateInputItems',
    }),
  },
  llm: {
    'AI Agent': ai('agent'),
    'AI Agent Tool': ai('agentTool'),
    'a message to OpenAI': ai('openAi', { resource: 'text', operation: 'message' }),
    'HTTP POST to an LLM': http('POST', 'https://api.openai.com/v1/chat/completions'),
  },
  call: { 'Execute Sub-workflow': core('executeWorkflow'), 'a workflow tool': ai('toolWorkflow') },
  send: {
    Dispatch: own('dispatch'),
    'Run in Parallel': node('n8n-nodes-agent-swarm.runInParallel'),
  },
  always: { 'Loop Over Items': core('splitInBatches'), 'Task: Fail': own('fail') },
  permit: { 'Wait for Capacity': own('waitForCapacity') },
  report: { 'Report Usage': own('reportUsage') },
};

describe.each(Object.entries(NODES))('the effect "%s"', (effect, nodes) => {
  test.each(Object.entries(nodes))('is that of %s', (_name, given) => {
    expect(effectOf(given)).toBe(effect);
  });
});

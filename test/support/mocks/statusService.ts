import { listenOnLoopback, type Loopback, readBody, sendJson } from '../process/loopback';

interface McpRequest {
  readonly id?: number;
  readonly method: string;
  readonly params?: { readonly protocolVersion?: string; readonly arguments?: { input?: string } };
}

const TOOL = {
  name: 'look_up',
  inputSchema: { type: 'object', properties: { input: { type: 'string' } } },
};

/**
 * Starts a service that fails on request. `/<status>` responds with that status. `/mcp` is an MCP server with one tool,
 * which fails unless its input is 200.
 */
export const startStatusService = (): Promise<Loopback> =>
  listenOnLoopback(async (request, response) => {
    const path = new URL(request.url ?? '/', 'http://service').pathname.slice(1);
    if (path !== 'mcp') return sendJson(response, Number(path), { message: `Status ${path}` });
    if (request.method !== 'POST') return void response.writeHead(405).end();
    const call = JSON.parse(await readBody(request)) as McpRequest;
    if (call.id === undefined) return void response.writeHead(202).end();
    sendJson(response, 200, { jsonrpc: '2.0', id: call.id, result: resultOf(call) });
  });

function resultOf({ method, params }: McpRequest): object {
  if (method === 'tools/list') return { tools: [TOOL] };
  const status = params?.arguments?.input;
  if (method === 'tools/call')
    return { isError: status !== '200', content: [{ type: 'text', text: `Status ${status}` }] };
  const serverInfo = { name: 'service', version: '1' };
  return { protocolVersion: params?.protocolVersion, capabilities: { tools: {} }, serverInfo };
}

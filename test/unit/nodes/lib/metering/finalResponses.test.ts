import type { INode, IRun } from 'n8n-workflow';

import {
  beforeExecutionEnd,
  onExecutionEnd,
} from '../../../../../nodes/lib/executions/executionEnd';
import { refuseResult } from '../../../../../nodes/lib/executions/refusedResults';
import { factsOf } from '../../../../../nodes/lib/langchain/modelResponses';
import { FinalResponses } from '../../../../../nodes/lib/metering/finalResponses';
import type { CallNames } from '../../../../../src';

const named = (exact: string): CallNames => ({ exact, similar: '' });
const text = factsOf({ text: 'four', message: { content: 'four' } });
const calling = (name: string) =>
  factsOf({ text: '', message: { tool_calls: [{ name, args: {} }] } });

/** Mocks an execution. A test calls `end` to make the execution fail at a given node. */
function newExecution() {
  const handlers: ((run: IRun) => Promise<void>)[] = [];
  const hooks = {
    addHandler: (_event: string, handler: (run: IRun) => Promise<void>) => handlers.push(handler),
  };
  const context = {
    additionalData: { hooks },
    runExecutionData: { executionData: { contextData: {} } },
    getExecutionId: () => '1',
    getNode: () => ({ name: 'Complete' }) as INode,
    getExecutionContext: () => undefined,
  };
  const end = async (lastNodeExecuted: string, message: string, began = 0) => {
    const runData = { Root: [{ startTime: 0 }, { startTime: began }] };
    const resultData = { runData, lastNodeExecuted, error: { message } };
    const run = { data: { resultData }, startedAt: new Date(0), status: 'error' };
    for (const handler of handlers) await handler(run as unknown as IRun);
  };
  return { context, end };
}

/**
 * Runs `act`, and returns the names of the responses that were evicted from the cache, which a retry must request
 * again.
 */
async function askedAgain(
  act: (
    answers: FinalResponses,
    end: ReturnType<typeof newExecution>['end'],
    context: ReturnType<typeof newExecution>['context'],
  ) => Promise<void>,
): Promise<string[]> {
  const { context, end } = newExecution();
  const forgotten: string[] = [];
  const answers = new FinalResponses(context, 'Root', async (names) => {
    forgotten.push(...names.map(({ exact }) => exact));
  });
  await act(answers, end, context);
  return forgotten;
}

test('when an agent fails, its final responses are evicted from the cache, but its earlier tool calls are kept', async () => {
  const found = await askedAgain(async (answers, end) => {
    answers.add(named('tool'), calling('calculator'));
    answers.add(named('text'), text);
    answers.add(named('parsed'), calling('format_final_json_response'));
    await end('Root', 'no JSON');
  });
  expect(found).toEqual(['text', 'parsed']);
});

test('a tool call response is evicted from the cache if it was the last response before the agent failed', async () => {
  const found = await askedAgain(async (answers, end) => {
    answers.add(named('first'), calling('calculator'));
    answers.add(named('second'), calling('calculator'));
    await end('Root', 'There is no tool "calculator2"');
  });
  expect(found).toEqual(['second']);
});

test("when Task: Complete rejects a result, the cache evicts the agent's call to that tool and the agent's final response", async () => {
  const now = jest.spyOn(Date, 'now').mockReturnValue(1);
  const found = await askedAgain(async (answers, end, context) => {
    answers.add(named('tool'), calling('calculator'));
    answers.add(named('complete'), calling('complete'));
    refuseResult(context, 'd1', new Error('"pages" is missing'));
    now.mockReturnValue(3);
    answers.add(named('look'), calling('calculator'));
    answers.add(named('text'), text);
    await end('Effect', 'HTTP 500');
  });
  now.mockRestore();
  expect(found).toEqual(['complete', 'text']);
});

test.each([
  ['another node failed', 'Effect', 'HTTP 500', 0],
  ['the node failed because an LLM request failed', 'Root', 'Problem in node: overloaded', 0],
  ['it belongs to an earlier run of the node', 'Root', 'no JSON', Date.now() + 60_000],
])('a final response stays cached when %s', async (_why, node, message, began) => {
  const found = await askedAgain(async (answers, end) => {
    answers.add(named('text'), text);
    answers.callFailed(new Error('overloaded'));
    await end(node, message, began);
  });
  expect(found).toEqual([]);
});

test.each([true, false])(
  'a beforeExecutionEnd handler runs before an onExecutionEnd handler (beforeExecutionEnd registered first: %s)',
  async (isFirst) => {
    const { context, end } = newExecution();
    const happened: string[] = [];
    const before = () => beforeExecutionEnd(context, async () => happened.push('before'));
    if (isFirst) before();
    onExecutionEnd(
      context as never,
      async () => undefined,
      async () => void happened.push('reported'),
    );
    if (!isFirst) before();
    await end('Root', 'no');
    expect(happened).toEqual(['before', 'reported']);
  },
);

import type { ISupplyDataFunctions } from 'n8n-workflow';

import { refuseFixedPrompts } from '../../../../nodes/RateLimitedChatModel/fixedPrompts';
import type { BlockingCallback } from '../../../../nodes/lib/langchain/types';

const ITEM = { data: { text: 'Too late.' } };

/**
 * Simulates an LLM request from a root node with these parameters. Rejects if the prompt contains an expression that
 * was left in Fixed mode.
 */
async function call(parameters: object, ...messages: { type: string; content: unknown }[]) {
  const node = { name: 'Model' };
  const context = {
    getNode: () => node,
    parentNode: { name: 'Answer', parameters },
    getInputData: () => [{ json: ITEM }],
    addInputData: () => ({ index: 0 }),
    addOutputData: () => undefined,
    // Mocks n8n's evaluator: this is the only expression in these tests that has a value.
    evaluateExpression: (text: string) =>
      text === '{{ $json.data.text }}' ? ITEM.data.text : undefined,
  } as unknown as ISupplyDataFunctions;
  const callback = { handleChatModelStart: () => Promise.resolve() };
  const checked = refuseFixedPrompts(callback as unknown as BlockingCallback, context, 0);
  await checked.handleChatModelStart({}, [messages], 'run');
}

const human = (content: unknown) => ({ type: 'human', content });
const system = (content: string) => ({ type: 'system', content });

test.each([
  '{{ $json.data.text }}',
  'Summarise this: {{ $json.dta }}',
  'Summarise {{JSON.stringify($json)}}',
  "About {{ $('Load').item.json.text }}",
  'It is {{ $now }}',
  'Summarise {{ $json',
])('the prompt %j is rejected if its field is set to Fixed instead of Expression', async (text) => {
  await expect(call({ text }, human(text))).rejects.toMatchObject({
    message: expect.stringMatching(/^Switch the prompt of "Answer" from Fixed to Expression: /),
  });
  // When a prompt includes an image, the agent sends a list of content parts instead of a string.
  await expect(call({ text }, human([{ type: 'text', text }]))).rejects.toThrow('Switch');
});

test('the check for unevaluated n8n expressions in a prompt ignores {{ ... }} text from input data', async () => {
  const text = 'How do I use {{ $json.data.text }}?';
  await call({ text: '={{ $json.data.text }}' }, human(text));
  // The check ignores a field whose text is not sent to the model, such as a hidden field with leftover text.
  await call({ text: 'Summarise {{ $json.data.text }}', promptType: 'auto' }, human(text));
  await call({ text: 'Explain {{ name }} and {{ $labels.instance }}' }, human('x {{ $json }}'));
});

test('an unevaluated expression in a system message counts as a mistake only if it names a field of the input item', async () => {
  const helper = 'You know n8n. {{ $json.name }} is the name in an item.';
  await call({ options: { systemMessage: helper } }, system(helper), human('Hello'));
  const mistake = 'Answer about {{ $json.data.text }}';
  const options = { systemMessage: mistake };
  await expect(call({ options }, system(mistake), human('Hello'))).rejects.toThrow('Switch');
});

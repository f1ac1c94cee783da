import type { ISupplyDataFunctions } from 'n8n-workflow';

import { refuseFixedPrompts } from '../../../../nodes/RateLimitedChatModel/fixedPrompts';
import type { BlockingCallback } from '../../../../nodes/internals/langchain';

const ITEM = { data: { text: 'Too late.' } };

/** Calls the model for a node with these parameters. The promise is rejected if the call is refused. */
async function call(parameters: object, ...messages: { type: string; content: unknown }[]) {
  const node = { name: 'Model' };
  const context = {
    getNode: () => node,
    parentNode: { name: 'Answer', parameters },
    getInputData: () => [{ json: ITEM }],
    addInputData: () => ({ index: 0 }),
    addOutputData: () => undefined,
    // As n8n does for the only expression that the tests have with a value.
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
])('a call is refused whose prompt is entered as %j in mode Fixed', async (text) => {
  await expect(call({ text }, human(text))).rejects.toMatchObject({
    message: expect.stringMatching(/^Switch the prompt of "Answer" from Fixed to Expression: /),
  });
  // As an agent sends a prompt with an image.
  await expect(call({ text }, human([{ type: 'text', text }]))).rejects.toThrow('Switch');
});

test('data that quotes an expression reaches the model', async () => {
  const text = 'How do I use {{ $json.data.text }}?';
  await call({ text: '={{ $json.data.text }}' }, human(text));
  // A fixed text that is not part of the prompt, such as that of a field that is hidden now.
  await call({ text: 'Summarise {{ $json.data.text }}', promptType: 'auto' }, human(text));
  await call({ text: 'Explain {{ name }} and {{ $labels.instance }}' }, human('x {{ $json }}'));
});

test('a system message may explain expressions, but not ask for the data of the item in mode Fixed', async () => {
  const helper = 'You know n8n. {{ $json.name }} is the name in an item.';
  await call({ options: { systemMessage: helper } }, system(helper), human('Hello'));
  const mistake = 'Answer about {{ $json.data.text }}';
  const options = { systemMessage: mistake };
  await expect(call({ options }, system(mistake), human('Hello'))).rejects.toThrow('Switch');
});

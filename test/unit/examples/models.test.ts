import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { readExample } from '../../../scripts/demo/workflows';
import { fieldsIn } from '../../../src/base/core/fields';
import { bundledList, endpointNamed, findEntry } from '../../../src/llm/prices/priceList';
import { CURRENT_MODELS } from '../../support/llm/provider/currentModels';

const EXAMPLES = join(__dirname, '../../../examples');
const FILES = [
  ...readdirSync(EXAMPLES).filter((file) => file.endsWith('.json')),
  '../scripts/demo/summarise-documents.json',
];

async function readChatModels() {
  const ofFiles = FILES.map(async (file) => {
    const { nodes } = await readExample(file);
    return nodes.filter(({ type }) => type.includes('.lmChat')).map((node) => ({ ...node, file }));
  });
  return (await Promise.all(ofFiles)).flat();
}

test('the examples and the demo use exactly the models that were checked to be current', async () => {
  const names = (await readChatModels()).map(({ parameters }) => fieldsIn(parameters.model).value);
  expect(new Set(names)).toEqual(new Set(CURRENT_MODELS));
});

test.each(CURRENT_MODELS)('the model %s has a bundled price', (name) => {
  expect(findEntry([bundledList], endpointNamed(name), name)).toMatchObject({ isGuess: false });
});

test("only the example with AI Agent 2.2, which rejects OpenAI's Responses API, does without it", async () => {
  const withChatCompletions = (await readChatModels()).filter(
    ({ type, typeVersion, parameters }) =>
      type.endsWith('OpenAi') && (typeVersion < 1.3 || parameters.responsesApiEnabled === false),
  );
  expect(withChatCompletions.map(({ file }) => file)).toEqual(['agent-batches.json']);
});

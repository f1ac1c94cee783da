import { personalise, readExample, type Credentials } from '../../../scripts/demo/workflows';
import type { RunningN8n } from '../n8n/n8n';
import { startProvider } from '../llm/provider';
import { untilWithBackoff } from '../time/until';
import { publish } from '../nodes/workflowNodes';

/** Runs the quickstart's workflow with a mock provider, and asserts that each review gets its result, and that the cost is shown. */
export async function expectFirstSwarmToRun(
  n8n: RunningN8n,
  credentials: Credentials,
): Promise<void> {
  const { api } = n8n;
  const provider = await startProvider({
    currentModels: true,
    answer: ({ text }) => `About: ${text.split('\n').at(-1)}`,
  });
  try {
    const data = { apiKey: 'any', url: provider.url };
    const openAiApi = await api.createCredential({ name: 'OpenAI', type: 'openAiApi', data });
    const example = await readExample('first-swarm.json');
    const { id } = await publish(n8n, personalise(example, { ...credentials, openAiApi }, {}));
    const { executionId } = await api.runManually(id, 'Manual Trigger');
    const succeeded = async () => {
      const execution = await api.execution(String(executionId));
      return execution.status === 'success' && execution.data?.resultData.runData;
    };
    const runData = await untilWithBackoff('The results', succeeded);
    await api.deactivate(id);
    const outputOf = (node: string) => runData[node]?.[0]?.data?.main?.[0]?.map(({ json }) => json);
    expect(provider.calls).toHaveLength(5);
    expect(outputOf('Run in Parallel')).toHaveLength(5);
    expect(outputOf('Run in Parallel')).toEqual(
      outputOf('Sample Reviews')?.map(({ text }) => ({ text: `About: ${text as string}` })),
    );
    expect(runData['Run in Parallel']?.[0]?.hints).toMatchObject([
      { message: expect.stringMatching(/^5 done, \$0\.\d+/) },
    ]);
  } finally {
    await provider.stop();
  }
}

import type { TaskReport } from '../../../../src/engine/tasks/lookup/getTask';
import type { LlmRequest, ToolCall } from '../../../support/llm/provider';
import { startStatusService } from '../../../support/mocks/statusService';
import type { Loopback } from '../../../support/process/loopback';
import { CONTINUES, retrySteps } from '../../../support/workflows/retrySteps';
import type { Flow } from '../../../support/workflows/shapes';
import { core, type Part } from '../../../support/workflows/shapes/flow';
import { bareAgent, chatModel } from '../../../support/workflows/shapes/steps';

/**
 * Makes the model follow its prompt, which lists the input of each tool call: "503+200,200" stands for two parallel calls,
 * and then a third.
 */
function scriptedCalls({ text, offered, toolResults }: LlmRequest): ToolCall[] {
  const names = Object.keys(offered[0]?.parameters?.properties ?? {});
  let made = 0;
  for (const inputs of text.split(',').map((turn) => turn.split('+'))) {
    if (made === toolResults.length)
      return inputs.map((input) => ({
        arguments: Object.fromEntries(names.map((name) => [name, input])),
      }));
    made += inputs.length;
  }
  return [];
}

/** The expression for the text of an item's own task. */
export const TEXT = "{{ $('Trigger').item.json.data.text }}";
export const FROM_AI = "{{ $fromAI('status') }}";

/** Returns a task's failed steps without their messages. */
export const stepsOf = ({ state, failed_steps: steps = [] }: TaskReport): string[] =>
  state === 'done'
    ? steps.map(({ kind, workflow, node, count }) =>
        [kind, workflow, node, count > 1 && count].filter(Boolean).join(' '),
      )
    : [state];

/** Calls `retrySteps`, and adds nodes and tools that get the HTTP status which they ask for. */
export function failingSteps() {
  const steps = retrySteps();
  let service: Loopback;
  beforeAll(async () => void (service = await startStatusService()));
  afterAll(() => service.stop());
  const url = (path: string | number) => `=${service.url}/${path}`;
  const helpdesk = () =>
    core('Helpdesk', 'httpRequestTool', 4.2, { toolDescription: 'Helps', url: url(FROM_AI) });
  const worker: typeof steps.worker = (queue, build, options) =>
    steps.worker(queue, build, { ...options, provider: { toolCalls: scriptedCalls } });
  return {
    ...steps,
    ...{ url, helpdesk, worker },
    request: (status: string | number = TEXT, setting: object = CONTINUES): Part => ({
      ...core('Store', 'httpRequest', 4.2, { url: url(status) }),
      ...setting,
    }),
    agent(flow: Flow, version?: number, tool = helpdesk(), parameters = {}): string {
      const agent = bareAgent(flow, version, { text: `=${TEXT}`, ...parameters });
      chatModel(flow, agent, { vendor: 'completions' });
      return flow.attach(tool, agent, 'ai_tool');
    },
    /** Publishes a worker, and returns the failed steps of one task per text. */
    async stepsFor(texts: readonly string[], ...given: Parameters<typeof worker>) {
      const { run } = await worker(...given);
      const tasks = await Promise.all(texts.map((text, at) => run(`task-${at}`, { text })));
      return tasks.map(stepsOf);
    },
  };
}

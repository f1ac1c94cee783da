import { CHAT_MODELS } from '../support/limitedModels';
import { modelHostForAllTests } from '../support/modelHost';
import type { TaskReport } from '../support/taskModelsHost';

/** The chat models of n8n behind Rate-Limited Chat Model, in the attempts of a task. */
const host = modelHostForAllTests<string, Record<string, TaskReport>>(
  'taskModelsHost.ts',
  'chat-models',
);

const STOPPED = 'This task was stopped, so its LLM requests are rejected';
const once: TaskReport = {
  answers: ['Yes.', 'Yes.'],
  requests: 1,
  counted: { calls: 1, priced: 1 },
  after429: 'Yes.',
  aborted: STOPPED,
  refused: STOPPED,
  late: 0,
};

test.each(CHAT_MODELS)(
  '%s: a request is priced, a second attempt does not pay for it again, a 429 is waited out, and a stopped task makes none',
  async (name) => {
    expect(await host.ask(name)).toEqual({
      plain: once,
      streamed: once,
      'with tools': once,
      'with tools, streamed': once,
    });
  },
  120_000,
);

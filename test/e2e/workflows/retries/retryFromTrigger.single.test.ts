import {
  HAS_ERROR_OUTPUT,
  mailAndStore,
  post,
  retrySteps,
  TASK,
} from '../../../support/workflows/retrySteps';
import { MODE } from '../../../support/n8n/mode';
import type { Flow } from '../../../support/workflows/shapes';
import { ai, type Part } from '../../../support/workflows/shapes/flow';
import { editAndPublish } from '../../../support/workflows/shapes/publishedShape';
import { bareAgent, chatModel, suspend } from '../../../support/workflows/shapes/steps';

const { world, node, worker, branches, reaches, cli } = retrySteps(MODE, 4);

describe('with Failed Node, a retry starts at the trigger', () => {
  const handledBy = (handler: () => Part) => (made: Flow) => {
    made.append(post(made, 'Mail'));
    const store = made.append({ ...post(made, 'Store', [503]), ...HAS_ERROR_OUTPUT });
    made.branch(store, 1, handler());
  };

  test.concurrent.each(
    branches('reasons', {
      other_error: handledBy(() => node.stop('Not valid')),
      no_failed_node: handledBy(() => node.stop('HTTP 503')),
      reported: handledBy(() => node.task('Fail', 'fail')),
    }),
  )('with the reason %s', async (reason, runTask) => {
    expect(await runTask()).toMatchObject({
      state: 'done',
      starts: [reason],
      effects: { Mail: 2 },
    });
  });

  // With this backoff, the retry starts when the test asks for it.
  const trigger = { initialBackoffSeconds: 86_400, maxBackoffMinutes: 1440 };

  test.concurrent('of a version that was published since, and says so', async () => {
    const flow = await worker('version', mailAndStore(503), { trigger });
    await flow.send();
    await reaches('version', 'a', 'retrying');
    await editAndPublish(world, flow.id, 'Mail', { jsonBody: '["new"]' });
    await cli('queue', 'retry-now', 'version', 'a');
    await flow.ended();
    expect(flow.bodies('Mail')).toEqual(['{}', '["new"]']);
    const text = 'started at the trigger, because another version of the workflow was published';
    expect(await flow.hints('Trigger')).toEqual([`This attempt ${text}.`]);
    expect((await cli('task', 'a', '--queue', 'version')).out).toContain(text);
  });
});

test.concurrent('with Failed Node, a retry starts at the node that sent a resume URL', async () => {
  const flow = await worker('resume-url', (made) => {
    made.append(post(made, 'Order'));
    suspend(made, mailAndStore(503));
  });
  const task = await flow.run();
  expect(task).toMatchObject({
    state: 'done',
    starts: ['Send Resume URL'],
    effects: { Order: 1, Mail: 2 },
  });
  expect(task.history.flatMap(({ start }) => start?.reason ?? [])).toEqual(['resume_url']);
});

test.concurrent.each(['trigger', 'failed_node'])(
  'a retried chat reply is in the memory once, while equal turns of other tasks and agents stay, from the %s',
  async (retryFrom) => {
    let asked = '';
    const flow = await worker(
      `equal-${retryFrom}`,
      (made) => {
        for (const send of ['First', 'Second']) {
          const agent = bareAgent(made);
          chatModel(made, agent, { answer: ({ input }) => ((asked = input), 'OK') });
          const session = {
            sessionIdType: 'customKey',
            sessionKey: `={{ ${TASK}.intent }}`,
            contextWindowLength: 20,
          };
          made.attach(ai('Memory', 'memoryBufferWindow', 1.3, session), agent, 'ai_memory');
          made.append(post(made, send, [200, 500]));
        }
      },
      { trigger: { retryFrom } },
    );
    await flow.run('first');
    expect(await flow.run('second')).toMatchObject({ failed_attempts: 2, paid: 4 });
    await flow.run('third', { text: 'Thanks' });
    expect(asked.match(/Book a table/g)).toHaveLength(4);
  },
);

import { withRedis } from '../../../../src';
import { readResumeProblem } from '../../../../src/engine/groups/resumeHealth';
import { useSharedN8n } from '../../../support/n8n/useSharedN8n';
import { eventually } from '../../../support/time/until';
import { Gates } from '../../../support/workflows/parallelCallers';
import { callerWorkflows, REPORT } from './callerWorkflows';

const gates = new Gates();
afterAll(() => gates.openAll());
const world = useSharedN8n({ witness: { answer: gates.answer } });
const { callers, subWorkflow, answerOf } = callerWorkflows(world);

/** The ID of a sub-workflow that uses Run in Parallel to run one task for each input item's `ref`. */
let sub: string;
beforeAll(async () => {
  sub = (await subWorkflow('={{ [$json.ref] }}')).id;
});

test.concurrent(
  'a chat receives the results of Run in Parallel through two levels of sub-workflows',
  async () => {
    const { node, items, report } = callers;
    const middle = await callers.line([node.called(), node.call(sub)]);
    const nodes = [...items(['a', 'b']), node.call(middle.id), report];
    expect(await answerOf(callers.chat(), ...nodes)).toBe(REPORT);
  },
);

test.concurrent(
  'Run in Parallel suspends a single sub-workflow call if the webhook has already responded',
  async () => {
    const { node, items, respond } = callers;
    const start = callers.webhook('responseNode');
    const { id } = await callers.line([start, respond, ...items(['held-once']), node.call(sub)]);
    await callers.ask(start);
    await callers.execution(id, 'waiting');
    gates.open('once');
    const { data } = await callers.execution(id, 'success');
    expect(data?.resultData.runData.Call?.[0]?.data?.main?.[0]?.[0]?.json.result).toBe(
      'read held-once',
    );
    // n8n's timer would also resume the execution, but the package records that as a resume problem.
    await eventually(async () =>
      expect(await withRedis(world.redis, readResumeProblem)).toBeUndefined(),
    );
  },
);

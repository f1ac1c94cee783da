import { readEndedExecution } from '../../../../../nodes/lib/n8nInternals/otherExecutions/savedExecution';
import { findEarlierSteps, type Past } from '../../../../../nodes/lib/steps/earlierSteps';
import { StepTree } from '../../../../../src/engine/tasks/steps/stepTree';

jest.mock('../../../../../nodes/lib/n8nInternals/otherExecutions/savedExecution');
jest.mock('../../../../../nodes/lib/n8nInternals/checks', () => ({
  canLookUpExecutions: () => true,
}));

const LEASED_AT = 1_800_000_000_000;
const TOKEN = { test: false, queueId: 'q', key: 'a', fence: 1000 * (LEASED_AT + 60_000) };
/** An attempt whose worker has stopped responding, so that the history names no crash. */
const ATTEMPT = { ageMs: 60_000, leasedAt: LEASED_AT, execution: '51' };
const JOURNAL = {
  stored: { writer: 1000 * LEASED_AT },
  content: { head: { execution: '51', rule: 'last_write' }, steps: new StepTree() },
};

const startedWith = (json: object) => ({
  Webhook: [{ source: [], data: { main: [[{ json }]] } }],
});

function find(runData: object, journal = {}) {
  jest.mocked(readEndedExecution).mockResolvedValue({ resultData: { runData } } as never);
  const past = { token: TOKEN, all: [ATTEMPT], ...journal } as unknown as Past;
  return findEarlierSteps({} as never, past, { rules: {} } as never);
}

describe.each([
  ['has no node runs, because its worker was killed', {}, 'no_record'],
  ['is of a workflow without tasks', startedWith({ id: 7 }), 'other_task'],
  ['began with a token that is not valid', startedWith({ swarm: { delivery: 'x' } }), 'other_task'],
])('if the saved execution %s', (_what, runData, reason) => {
  test('the next attempt continues from the journal, as after a crash', async () => {
    expect(await find(runData, JOURNAL)).toMatchObject({
      found: { execution: '51', previous: { cutOffBy: 'crash' } },
      gap: undefined,
    });
  });

  test('a task without a journal starts over', async () => {
    expect(await find(runData)).toEqual({ found: reason, gap: 'missing' });
  });
});

import type { Choice } from '../../../../../src/base/failures/startingPoint';
import { planSteps } from '../../../../../src/engine/tasks/steps/plan';
import { type Effect, ROOT, type Step } from '../../../../../src/engine/tasks/steps/step';
import { StepTree } from '../../../../../src/engine/tasks/steps/stepTree';

/**
 * Plans steps that are written as their effects. `!` marks a failure, `?` a step that was cut off, and brackets enclose
 * the steps below a step.
 *
 * @returns the use of each step, or `-` if it was dropped
 */
function plan(text: string, choice: Choice): string {
  const tree = new StepTree();
  const [steps, open]: [Step[], Step[]] = [[], []];
  const end = (step?: Step) =>
    step?.state !== 'started' && Object.assign(step ?? {}, { end: tree.tick() });
  for (const [token, effect, mark, opens] of text.matchAll(/\]|(\w+)([!?]?)(\[?)/g)) {
    if (token === ']') {
      end(open.pop());
      continue;
    }
    const step: Step = {
      ...{ id: tree.tick(), parent: open.at(-1)?.id ?? ROOT, kind: 'node', pass: 0, at: 0 },
      ...{ node: `${steps.length}`, nodeId: '', type: '', source: '', execution: '1' },
      effect: effect as Effect,
      state: mark === '!' ? 'failed' : mark === '?' ? 'started' : 'done',
    };
    steps.push(step);
    tree.put(step);
    tree.last = step.id;
    if (opens) open.push(step);
    else end(step);
  }
  planSteps(tree, choice);
  return steps.map((step) => (tree.has(step) ? step.use : '-')).join(' ');
}

test.each([
  ['read llm write local read!', 'fixed fixed fixed keep retry'],
  ['read llm local read write!', 'keep keep keep check retry'],
  ['write read write?', 'fixed check retry'],
  ['write! llm read!', 'keep keep retry'],
  ['llm call![write local read!]', 'fixed retry fixed keep retry'],
  ['permit llm permit llm!', 'keep keep check retry'],
])('after an outage, "%s" becomes "%s"', (steps, uses) => {
  expect(plan(steps, { depth: 'failed_node', reason: 'unavailable' })).toBe(uses);
});

test.each([
  ['read llm local write!', '- - - retry'],
  ['read llm write llm report local!', 'fixed fixed fixed - keep retry'],
  ['llm call[write llm] local!', 'fixed enter fixed - retry'],
  ['call[read write] read!', 'fixed fixed fixed retry'],
  ['llm[write] local!', 'fixed fixed retry'],
  ['read local write?', 'check keep retry'],
])('after another error, "%s" becomes "%s"', (steps, uses) => {
  expect(plan(steps, { depth: 'last_write', reason: 'other_error' })).toBe(uses);
});

test('an expired link repeats the reads after the last write, but neither a write nor an LLM step', () => {
  expect(
    plan('read write read llm local read!', { depth: 'failed_node', reason: 'outdated' }),
  ).toBe('fixed fixed check keep check retry');
});

test('a start at the trigger keeps nothing', () => {
  expect(plan('llm write call![write read!]', { depth: 'trigger', reason: 'asked' })).toBe(
    '- - - - -',
  );
});

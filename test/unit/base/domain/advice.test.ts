import type { INode } from 'n8n-workflow';

import { requireValue } from '../../../../nodes/lib/forms/dollars';
import { refusalError } from '../../../../nodes/lib/forms/rateLimitErrors';
import { adviceOf } from '../../../../src/base/domain/advice';
import { busy, usedUp } from '../../../../src/engine/metering/budgetRules';

const OF_QUEUES = /task|queue|dead.letter|replay|trigger/i;

test('no advice for a workflow without tasks mentions them', () => {
  expect(Object.values(adviceOf(false)).join(' ')).not.toMatch(OF_QUEUES);
  expect(() => requireValue('={{ $json.cap }}', undefined, 'Max Cost per Day')).toThrow(
    expect.objectContaining({ hint: expect.not.stringMatching(OF_QUEUES) }),
  );
});

test.each([true, false])(
  'the errors of budgets and rate limits mention tasks only if there are any: %s',
  (hasTasks) => {
    const budget = { name: '', label: 'Max Cost per Day', limit: 1 };
    const rejection = { spent: 1, timeZone: 'UTC', fence: hasTasks ? 1 : undefined };
    const last = { kind: 'wait', constraint: 'calls', ms: 1, askAgainMs: 1 } as const;
    const errors = [
      ...(['hold', 'next_day', 'dead_letter'] as const).map((ifUsedUp) =>
        usedUp({ ...budget, ifUsedUp }, rejection),
      ),
      busy(hasTasks),
      refusalError(
        {} as INode,
        'gpt',
        { kind: 'timed_out', last, waitedMs: 1 },
        undefined,
        hasTasks,
      ),
    ];
    expect(errors.map(({ description }) => OF_QUEUES.test(description ?? ''))).toEqual(
      errors.map(() => hasTasks),
    );
  },
);

import { countKept } from '../../../../src/operations/monitoring/keptSteps';

test.each([
  [{ isWrite: true, runs: 2, fixed: 2, items: 1 }, '2 runs and 1 item', ''],
  [{ isWrite: true, runs: 0, fixed: 0, items: 5 }, '5 items', ''],
  [{ isWrite: false, runs: 3, fixed: 2, items: 0 }, '2 runs', '1 run'],
  [{ isWrite: false, runs: 1, fixed: 0, items: 2 }, '', '1 run and 2 items'],
])(
  'a node with %j always keeps "%s", and after an interruption also "%s"',
  (counts, always, later) => {
    expect(countKept({ node: 'Node', ...counts })).toEqual({ always, later });
  },
);

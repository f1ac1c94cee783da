import type { IExecuteFunctions } from 'n8n-workflow';

import { representatives } from '../../../../nodes/RunInParallel/pairing';

test('a result built from 10,000 input items is paired with only a few representative items', () => {
  const [first, second] = [{ json: {} }, { json: {} }];
  const ancestors: Record<string, (item: number) => object> = {
    Trigger: () => first,
    Split: (item) => (item < 7000 ? first : second),
  };
  const context = {
    getNode: () => ({ name: 'Run in Parallel' }),
    getParentNodes: () => Object.keys(ancestors).map((name) => ({ name })),
    getWorkflowDataProxy: () => ({
      $: (name: string) => ({ all: () => [], pairedItem: ancestors[name] }),
    }),
  } as unknown as IExecuteFunctions;
  const items = Array.from({ length: 10_000 }, (_, item) => item);
  expect(representatives(context, items)).toEqual([0, 1, 7000]);
});

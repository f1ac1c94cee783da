import { fittingResult } from '../../../../../src/engine/tasks/outcomes/resultSchema';

test('an ambiguous result, such as 42 or "42", takes the type that Result Schema requires', () => {
  expect(fittingResult([42, '42'], { type: 'string' })).toBe('42');
  expect(fittingResult([42, '42'], { type: 'integer' })).toBe(42);
  expect(fittingResult([[1, 2]], { type: 'array' })).toEqual([1, 2]);
});

test.each([
  [{ pages: [{ text: 'a' }, {}] }, '"pages.1.text" is missing'],
  [{ pages: 'a' }, '"pages" must be array'],
  ['I could not find it', 'must be object'],
  [undefined, '"pages" is missing'],
])(
  'the error for a result that violates Result Schema says what is wrong and where: %j',
  (result, problem) => {
    const page = { type: 'object', required: ['text'] };
    const properties = { pages: { type: 'array', items: page } };
    const schema = { type: 'object', required: ['pages'], properties };
    expect(() => fittingResult([result], schema)).toThrow(
      `Result does not match Result Schema: ${problem}`,
    );
  },
);

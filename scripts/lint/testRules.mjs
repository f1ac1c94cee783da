const TEST = '/^(test|it)$/';
/** Where the name stands in `test()`, `test.concurrent()`, `test.each()()` and `test.concurrent.each()()`. */
const TEST_CALLEES = [
  'callee',
  'callee.object',
  'callee.callee.object',
  'callee.callee.object.object',
];
const UNTIL = '[callee.name=/^until(WithBackoff)?$/]';

/** Calls that set a time limit. The waits accept one only because the benchmarks share them. */
const OWN_LIMITS = [
  '[callee.object.name="jest"][callee.property.name="setTimeout"]',
  ...TEST_CALLEES.map((callee) => `[${callee}.name=${TEST}][arguments.length=3]`),
  '[callee.name=/^(before|after)(All|Each)$/][arguments.length=2]',
  `${UNTIL}[arguments.length=3]`,
  '[callee.property.name=/^(until|waitFor|executionEnd)$/][callee.object.type!="ThisExpression"][arguments.length=2]',
  '[callee.property.name=/^(waitForDepth|waitForUnacked|recorded|named)$/][arguments.length=3]',
  '[callee.property.name=/^(waitFor\\w*|click|goto)$/] > ObjectExpression > Property[key.name="timeout"]',
];

/**
 * Options of `no-restricted-syntax` for what makes a test depend on the machine's speed, or keeps it from running.
 *
 * @type {{selector: string, message: string}[]}
 */
export const RACES = [
  ...OWN_LIMITS.map((call) => ({
    selector: `CallExpression${call}`,
    message: 'Each level of tests has one time limit, in jest.config.cjs.',
  })),
  {
    selector: `ExpressionStatement > AwaitExpression > CallExpression${UNTIL}`,
    message:
      'Wait for a condition with eventually(() => expect(…)), whose timeout shows the state.',
  },
  {
    selector:
      'MemberExpression[property.name=/^toBeLessThan/] > CallExpression > BinaryExpression[left.callee.property.name="now"]',
    message:
      'A busy machine exceeds any limit of elapsed time. Assert the order of events, or CPU time.',
  },
  {
    selector:
      'ExpressionStatement > CallExpression[callee.object.name="fc"][callee.property.name="assert"]',
    message: 'Await fc.assert, or the test ends before its property is checked.',
  },
  {
    selector:
      'MemberExpression[object.name=/^(test|it|describe)$/][property.name=/^(skip|only|todo)$/]',
    message: 'Every test runs. Put a slow one into a *.extended.test.ts file.',
  },
];

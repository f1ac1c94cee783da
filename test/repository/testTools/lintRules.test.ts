import { Linter } from 'eslint';

const { RACES } = jest.requireActual<{ RACES: object[] }>('../../../scripts/lint/testRules.mjs');

const rulesBrokenBy = (code: string) =>
  new Linter()
    .verify(code, { rules: { 'no-restricted-syntax': ['error', ...RACES] } })
    .map(({ ruleId }) => ruleId);

test.each([
  'jest.setTimeout(1)',
  "test('a', run, 1)",
  "test.each([])('a', run, 1)",
  "test.concurrent('a', run, 1)",
  "it.concurrent.each([])('a', run, 1)",
  'beforeAll(run, 1)',
  "const task = await until('a', find, 1)",
  'witness.waitFor(check, 1)',
  "plain.waitForDepth('work', 1, 1)",
  'locator.click({ timeout: 1 })',
  "await until('a', check)",
  'expect(Date.now() - began).toBeLessThan(1)',
  'fc.assert(property)',
  "test.skip('a', run)",
  "describe.only.each([])('a', run)",
])('lint rejects %s in a test', (code) => {
  expect(rulesBrokenBy(code)).toEqual(['no-restricted-syntax']);
});

test.each([
  "test.each([])('a', run)",
  "const task = await until('a', find)",
  "plain.waitForDepth('work', 1)",
  'await fc.assert(property)',
  'this.waitFor(work, execution)',
  'expect(Date.now() - began).toBeGreaterThan(1)',
])('lint accepts %s in a test', (code) => {
  expect(rulesBrokenBy(code)).toEqual([]);
});

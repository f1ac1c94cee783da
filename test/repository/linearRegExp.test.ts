import { execFileSync } from 'node:child_process';
import { join } from 'node:path';

/** Columns: description, code, and the ID of the message that `local/linear-regexp` should report. */
const CASES = [
  ['a quadratic literal', String.raw`/\s+$/`, 'slow'],
  ['an exponential literal', '/^(a+)+$/', 'slow'],
  ['an exponential choice of words', '/^(?:ab|a|b)*$/', 'slow'],
  ['a search that restarts at each word', '/begin.*end/', 'slow'],
  ['a quadratic lookbehind', String.raw`/(?<=\/\d+),/`, 'slow'],
  ['a quadratic lookahead', '/a(?!.*z)/', 'slow'],
  ['a pattern that is quadratic over all matches', '/a(?:.*z)?/g', 'slow'],
  ['a separator that is quadratic over all matches', 'text.split(/a(?:.*z)?/)', 'slow'],
  ['a quadratic pattern built from constants', 'new RegExp(`${SPACES}$`)', 'slow'],
  ['a quadratic string given to match', 'text.match(`${SPACES}$`)', 'slow'],
  ['a pattern built at run time', 'new RegExp(`^${text}`)', 'dynamic'],
  ['a call of RegExp without new', 'RegExp(text)', 'dynamic'],
  ['a pattern with unknown flags', "new RegExp('a', text)", 'dynamic'],
  ['an unknown string given to search', "'a'.search(text)", 'dynamic'],
  ['an anchored literal', '/^begin.*end/', undefined],
  ['a bounded repetition', '/begin.{0,255}end/', undefined],
  ['a linear pattern built from constants', 'text.match(new RegExp(`^${SPACES}$`))', undefined],
] as const;

const FILES = [
  'src/base/core/a.ts',
  'src/server/a.tsx',
  'nodes/lib/forms/a.ts',
  'credentials/a.ts',
];

const SOURCE = [
  String.raw`const SPACES = '\\s+'; declare const text: string;`,
  ...CASES.map(([, code]) => `${code};`),
].join('\n');

/**
 * A script that runs ESLint with eslint.config.mjs. Type-aware rules are left out, because compiling the project takes
 * too long.
 */
const LINT = `
  const eslint = new (require('eslint').ESLint)({
    overrideConfig: { languageOptions: { parserOptions: { project: null } } },
    ruleFilter: ({ ruleId }) => ruleId.includes('regexp'),
  });
  const [source, ...files] = process.argv.slice(1);
  Promise.all(files.map((filePath) => eslint.lintText(source, { filePath }))).then((results) =>
    console.log(JSON.stringify(results.map(([{ messages }]) => messages))),
  );`;

interface Message {
  readonly line: number;
  readonly ruleId: string;
  readonly messageId: string;
  readonly severity: number;
}

let results: Message[][];

beforeAll(() => {
  const output = execFileSync(process.execPath, ['-e', LINT, SOURCE, ...FILES], {
    cwd: join(__dirname, '../..'),
    encoding: 'utf8',
  });
  results = JSON.parse(output) as Message[][];
});

/** Returns the lint errors for `CASES[at]`, as one list per entry of `FILES`. */
const errorsOf = (at: number) =>
  results.map((messages) => messages.filter((one) => one.line === at + 2 && one.severity === 2));

test.each(CASES.map(([name, , id], at) => [name, id ?? 'nothing', at] as const))(
  'linting %s gives the result "%s" in every source folder',
  (_name, id, at) => {
    const ids = errorsOf(at).map((errors) =>
      errors
        .filter(({ ruleId }) => id === 'nothing' || ruleId === 'local/linear-regexp')
        .map(({ messageId }) => messageId),
    );
    expect(ids).toEqual(FILES.map(() => (id === 'nothing' ? [] : [id])));
  },
);

test.each([
  [0, 'regexp/no-super-linear-move'],
  [1, 'regexp/no-super-linear-backtracking'],
])('the slow regular expression in CASES[%d] violates the lint rule %s', (at, ruleId) => {
  expect(errorsOf(at)).toEqual(
    FILES.map((): unknown => expect.arrayContaining([expect.objectContaining({ ruleId })])),
  );
});

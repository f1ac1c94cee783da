import { readdirSync } from 'node:fs';
import { basename, join } from 'node:path';

import type * as loader from '../../../../src/base/redis/script';
import type { Shape } from '../../../../src/base/redis/scriptTypes';
import { textOf } from '../../../support/data/pages';

/*
 * TypeScript checks the calls of a script against its signature. These tests check the Lua side, where a misspelt name
 * is nil and raises no error.
 */

const SOURCE = join(__dirname, '../../../../src');

const mockScripts: {
  name: string;
  code: string;
  signature: loader.Signature<Shape, Shape, unknown>;
}[] = [];

jest.mock('../../../../src/base/redis/script', () => {
  const actual = jest.requireActual<typeof loader>('../../../../src/base/redis/script');
  const luaScript: typeof loader.luaScript = (folder, name, signature) => {
    const script = actual.luaScript(folder, name, signature);
    // The first line holds the generated prelude, followed by a comment.
    const code = script.lua.slice(script.lua.indexOf('\n')).replace(/^\s*--.*$/gm, '');
    mockScripts.push({ name, code, signature });
    return script;
  };
  return { ...actual, luaScript };
});

const files = readdirSync(SOURCE, { recursive: true, encoding: 'utf8' });
for (const file of files) {
  if (/\.tsx?$/.test(file) && textOf(`src/${file}`).includes('luaScript(')) {
    jest.requireActual(join(SOURCE, file));
  }
}

const matches = (code: string, pattern: RegExp) => [...new Set(code.match(pattern))];

/** Returns the problems of all scripts, each with the script's name. */
const problems = (find: (script: (typeof mockScripts)[number]) => string[]) =>
  mockScripts.flatMap((script) => find(script).map((problem) => `${script.name}: ${problem}`));

test('every Lua file that is not an include is loaded as a script, once', () => {
  const names = files
    .filter((file) => /lua.\w+\.lua$/.test(file))
    .map((file) => basename(file, '.lua'));
  expect(mockScripts.map(({ name }) => name).sort()).toEqual(names.sort());
});

test('a script reads only the keys, arguments and constants that it declares', () => {
  const undeclared = problems(({ code, signature: { keys, args = {}, constants = {} } }) => {
    const locals = matches(code, /(?<=\blocal )\w+(,\s*\w+)*/g).flatMap((all) => all.split(/,\s*/));
    const known = ['KEY', 'ARG', 'KEYS', 'ARGV', ...locals, ...Object.keys(constants)];
    const withoutText = code.replace(/'[^'\n]*'|--.*/g, '');
    return [
      ...matches(code, /(?<=\bKEY\.)\w+/g).filter((name) => !(name in keys)),
      ...matches(code, /(?<=\bARG\.)\w+/g).filter((name) => !(name in args)),
      ...matches(withoutText, /(?<![\w.])[A-Z][A-Z_\d]+\b/g).filter(
        (name) => !known.includes(name),
      ),
    ];
  });
  expect(undeclared).toEqual([]);
});

test('a script uses every argument and constant that it declares', () => {
  const unused = problems(({ code, signature: { args = {}, constants = {} } }) => {
    const fields = Object.values(args).flatMap((type) =>
      type.kind === 'list' && type.entry.kind !== 'scalar' ? Object.keys(type.entry) : [],
    );
    const patterns = [
      ...Object.keys(args).map((name) => `ARG\\.${name}`),
      ...fields.map((name) => `\\.${name}`),
      ...Object.keys(constants),
    ];
    return patterns.filter((pattern) => !new RegExp(`${pattern}\\b`).test(code));
  });
  expect(unused).toEqual([]);
});

test('no script reads a key by position, or an argument unless it is packed', () => {
  const positional = problems(({ code, signature: { args = {} } }) => {
    const isPacked = Object.values(args).some(({ kind }) => kind === 'packed');
    return matches(code, isPacked ? /\bKEYS\[|\bARGV\[\d/g : /\bKEYS\[|\bARGV\b/g);
  });
  expect(positional).toEqual([]);
});

test('only end_task gives a task a final state', () => {
  // `state` is also a field of groups, which have other states. A computed state may be final, so it is listed too.
  const writesEnd = (call: string) =>
    /['"]ended['"],|['"]state['"],(?!\s*'(running|opening|open|closed)')/.test(call);
  const writes = files
    .filter((file) => file.endsWith('.lua'))
    .flatMap((file) =>
      matches(textOf(`src/${file}`), /['"]HM?SET(NX)?['"],(.*,\n)*.*/g)
        .filter(writesEnd)
        .map((call) => `${basename(file)}: ${/state['"],\s*([^,)]+)/.exec(call)?.[1]}`),
    );
  // The signature of `scheduleRetry` limits `ARG.to` to `retrying` and `waiting`.
  expect(writes.sort()).toEqual(['endTask.lua: state', 'scheduleRetry.lua: ARG.to']);
});

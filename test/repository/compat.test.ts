import { readdirSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';

import { RELEASES } from '../support/releases/release';

/*
 * Compatibility code has `@compat <release> <kind>` at the end of a line of its comment. The release is the last one
 * that needs the code, and the kind says what the code is for:
 *
 * - `data`: reads the records, messages, tokens or saved executions that the release left behind.
 * - `setup`: works with the release's topology, configuration or clients.
 *
 * Run this file with `--verbose` to list the marks.
 */

const REPOSITORY = resolve(__dirname, '../..');

interface Mark {
  readonly place: string;
  /** The rest of the comment's line. */
  readonly text: string;
}

function marksIn(file: string): Mark[] {
  const lines = readFileSync(join(REPOSITORY, file), 'utf8').split('\n');
  return lines.flatMap((line, index) => {
    const [text] = /@compat.*/i.exec(line.replace(/ \*\/$/, '')) ?? [];
    return text === undefined ? [] : { place: `${file}:${index + 1}`, text };
  });
}

function problemOf(text: string): string | undefined {
  const [, release = '', kind] = /^@compat (\S+) (data|setup)$/.exec(text) ?? [];
  if (!kind) return 'is not "@compat <release> <data or setup>"';
  if (!RELEASES.includes(release)) return 'names no release in test/releases';
  return undefined;
}

const sources = ['src', 'nodes', 'credentials'].flatMap((folder) =>
  readdirSync(join(REPOSITORY, folder), { recursive: true, encoding: 'utf8' })
    .filter((file) => /\.(?:tsx?|lua)$/.test(file))
    .sort()
    .map((file) => join(folder, file)),
);
const marks = sources.flatMap(marksIn);

test.each(marks)('$text in $place is well-formed', ({ text }) => {
  expect(problemOf(text)).toBeUndefined();
});

test.each([
  '@compat',
  '@compat 1.1.0',
  '@compat data 1.1.0',
  '@compat 1.1 data',
  '@compat 0.9.0 data',
  '@compat 1.1.0 format',
  '@compat 1.1.0 data, setup',
  '@compatibility 1.1.0 data',
])('the malformed mark "%s" is rejected', (text) => {
  expect(problemOf(text)).toBeDefined();
});

import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

import { promisedNames } from '../support/releases/promisedNames';

type Names = Record<string, readonly string[]>;

const FILE = join(__dirname, 'promisedNames.json');
const EXPORTS = 'exports to programs';

const WHAT_TO_DO = `Saved workflows, queued messages, Redis keys, dashboards and clients depend on these names and defaults.
Restore each removed name (-), or keep reading it as well and announce the change in CHANGELOG.md.
A node's default or behaviour may change only in a new node version: see nodes/lib/forms/versions.ts.
Added names (+) are fine. To regenerate the list: AGENT_SWARM_WRITE=1 npm run test:repository -- promisedNames`;

const FROZEN = `The public API is frozen, and regenerating the list does not change that.
Export a new name from src/internal.ts instead of src/index.ts, and keep a removed name in src/compat.ts.
If an exported class needs other members, keep its released members in a wrapper there.`;

const promised = () => JSON.parse(readFileSync(FILE, 'utf8')) as Names;

/** Reduces the lines that describe the public API to the names of its values, types and class members. */
const exportedNames = (names: Names) =>
  (names[EXPORTS] ?? []).flatMap(
    (line) => /^(type \w+$|class \w+\.\w+|\w+(?=:))/.exec(line)?.[0] ?? [],
  );

/** Sorts each union of strings or of flat objects, because the compiler prints them in the order in which it met them. */
const sortUnions = (line: string) =>
  line
    .replace(/"\w+"( \| "\w+")+/g, (union) => union.split(' | ').sort().join(' | '))
    .replace(/\{[^{}]*\}( \| \{[^{}]*\})+/g, (union) =>
      union
        .split(/(?<=\}) \| /)
        .sort()
        .join(' | '),
    );

function failOnDifference(before: string[], after: string[], advice: string): void {
  const gone = before.filter((line) => !after.includes(line)).map((line) => `- ${line}`);
  const added = after.filter((line) => !before.includes(line)).map((line) => `+ ${line}`);
  if (gone.length + added.length > 0) throw new Error([...gone, ...added, advice].join('\n'));
}

let now: Names;
beforeAll(async () => {
  now = await promisedNames();
});

const checkExports = () => failOnDifference(exportedNames(promised()), exportedNames(now), FROZEN);

test('src/index.ts exports exactly the released values, types and class members', checkExports);

test('released names and defaults match promisedNames.json', () => {
  if (process.env.AGENT_SWARM_WRITE) {
    checkExports();
    const spellings = new Map(promised()[EXPORTS]?.map((line) => [sortUnions(line), line]));
    const exports = now[EXPORTS]?.map((line) => spellings.get(sortUnions(line)) ?? line);
    writeFileSync(FILE, `${JSON.stringify({ ...now, [EXPORTS]: exports }, null, 2)}\n`);
  }
  const lines = (all: Names) =>
    Object.entries(all).flatMap(([of, names]) => names.map((name) => sortUnions(`${of}: ${name}`)));
  failOnDifference(lines(promised()), lines(now), WHAT_TO_DO);
});

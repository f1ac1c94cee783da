import { existsSync, readdirSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';

import { renderPages } from '../../scripts/docs/pages';
import { agentSwarm } from '../../src/cli/program';
import { taskBodySchema } from '../../src/base/domain/taskBody';
import { anchorsIn, fencedBlocks } from '../support/data/markdown';
import { PAGES, textOf } from '../support/data/pages';
import { INTERNALS } from '../../nodes/lib/n8nInternals/access/catalog';

const ROOT = join(__dirname, '../..');
const { scripts, name, version } = JSON.parse(textOf('package.json')) as {
  scripts: Record<string, string>;
  name: string;
  version: string;
};
const matchesIn = (text: string, pattern: RegExp) =>
  [...text.matchAll(pattern)].map(([, match = '']) => match);

/** The commands in all shell blocks, with continuation lines joined. */
const commandsIn = (text: string) =>
  ['sh', 'bash']
    .flatMap((language) => fencedBlocks(text, language))
    .flatMap((block) => block.replace(/\\\n\s*/g, '').split('\n'))
    .map((line) => line.replace(/\s+#.*/, '').trim())
    // Remove the `docker exec` prefix from CLI commands.
    .map((line) =>
      line.replace(/^docker (compose )?exec (.* )?(n8n|agent-swarm) (\S+\/)?(?=agent-swarm )/, ''),
    );

/** The CLI's output for a command with `--help`. */
async function helpOf(words: readonly string[]): Promise<string> {
  let help = '';
  const out = (text: string) => (help += text);
  await agentSwarm({ argv: ['node', 'agent-swarm', ...words, '--help'], env: {}, out, error: out });
  return help;
}

const anchorsOf = (page: string) => anchorsIn(textOf(page));

describe.each(PAGES)('in the document %s', (page) => {
  const text = textOf(page);

  test('links lead to files and headings that exist', () => {
    const links = [...text.matchAll(/\]\(([^)]+)\)|(?:src|srcset|href)="([^"]+)"/g)];
    const isBroken = (link: string) => {
      if (/^https?:/.test(link)) return false;
      const [file = '', anchor] = link.split('#');
      const target = file === '' ? page : join(dirname(page), file);
      if (!existsSync(resolve(ROOT, target))) return true;
      return anchor !== undefined && !anchorsOf(target).includes(anchor);
    };
    expect(links.map(([, markdown, html = '']) => markdown ?? html).filter(isBroken)).toEqual([]);
  });

  test('the named npm scripts, benchmarks and test files exist, and the tarball name has the current version', () => {
    const known = Object.keys(scripts);
    expect(known).toEqual(expect.arrayContaining(matchesIn(text, /npm run ([\w:]+)/g)));
    for (const bench of matchesIn(text, /npm run bench -- (\w+)/g)) {
      expect(existsSync(join(ROOT, `bench/${bench}.ts`))).toBe(true);
    }
    for (const file of matchesIn(text, /(?:-- |\(|`)(test\/[\w/.]+)/g)) {
      const files = readdirSync(join(ROOT, dirname(file))).map((one) => join(dirname(file), one));
      expect([file, files.some((one) => one.startsWith(file))]).toEqual([file, true]);
    }
    for (const file of matchesIn(text, /(n8n-nodes-agent-swarm-\d[\w.]*tgz)/g)) {
      expect(file).toBe(`${name}-${version}.tgz`);
    }
  });

  test('the CLI commands and their options exist', async () => {
    const inline = matchesIn(text, /`(agent-swarm [a-z][^`\n]*)`/g);
    const all = [...commandsIn(text), ...inline];
    for (const command of all.filter((one) => /^agent-swarm [a-z]/.test(one))) {
      const [plain = ''] = command.replace(/^.*?agent-swarm /, '').split(/ (?=-)| [|<.]/);
      const words = plain.split(' ');
      const help = await helpOf(words);
      expect([command, help]).toEqual([command, expect.stringContaining(`swarm ${words[0]}`)]);
      // Check that the subcommand exists. If it did not, the CLI would print the parent command's help, whose usage
      // line ends in `[command]`.
      if (words.length > 1) expect(help).not.toMatch(/^Usage.*\[command\]$/m);
      for (const option of matchesIn(command, / (--[a-z][a-z0-9-]*)/g)) {
        expect([command, help]).toEqual([command, expect.stringContaining(option)]);
      }
    }
  });

  test('no documented command passes a password as an argument, which would expose it in the process list', () => {
    const started = commandsIn(text).filter((command) => !command.startsWith('export '));
    expect(started.filter((one) => / (-\S+[ =])?\w+:\/\/[^ /]*:[^ /]+@/.test(one))).toEqual([]);
  });

  test('JSON blocks parse, and example task messages are valid', () => {
    const blocks = fencedBlocks(text, 'json').map((block) => JSON.parse(block) as object);
    // Skip examples of node outputs, HTTP responses and callbacks: they have a `task_id` but are not task messages.
    const isOutput = (block: object) =>
      ['status_url', 'key', 'state'].some((field) => field in block);
    const tasks = blocks.filter((block) => 'task_id' in block && !isOutput(block));
    const inline = matchesIn(text, /`(\{"task_id".*?\})`/g).map((one) => JSON.parse(one) as object);
    for (const task of [...tasks, ...inline]) {
      expect(taskBodySchema.safeParse(task).error).toBeUndefined();
    }
  });
});

// Markdown silently drops the cells that a table has no heading for.
test('every row of a table has as many cells as its heading', () => {
  const cellsOf = (row = '') => row.split(/(?<!\\)\|/).length;
  const tables = PAGES.flatMap((page) => matchesIn(textOf(page), /((?:^\|.*\n)+)/gm));
  const misfits = tables.flatMap((table) => {
    const rows = table.trimEnd().split('\n');
    return rows.filter((row) => cellsOf(row) !== cellsOf(rows[0]));
  });
  expect([tables.length > 0, misfits]).toEqual([true, []]);
});

test.each(['src', 'nodes', 'credentials', 'scripts', 'examples', 'test', 'bench'])(
  'documentation references in %s point to existing pages and headings',
  (folder) => {
    const files = readdirSync(join(ROOT, folder), { recursive: true, encoding: 'utf8' });
    const named = files
      .filter((file) => /\.(tsx?|mjs|lua|json|ya?ml)$/.test(file) && !file.startsWith('releases/'))
      .flatMap((file) =>
        matchesIn(textOf(join(folder, file)), /\b(docs\/[\w/-]+\.md(?:#[\w-]+)?)/g),
      );
    for (const [page = '', anchor] of named.map((link) => link.split('#'))) {
      expect(PAGES).toContain(page);
      if (anchor !== undefined) expect(anchorsOf(page)).toContain(anchor);
    }
  },
);

test('the reference of formats explains every reason of a dead letter', () => {
  const [, union = ''] =
    /export type Reason =([^;]+);/.exec(textOf('src/base/domain/task.ts')) ?? [];
  const reasons = matchesIn(union, /'(\w+)'/g).map((reason) => `\`${reason}\``);
  const page = textOf('docs/reference/formats.md');
  expect(reasons.length).toBeGreaterThan(5);
  expect(reasons.filter((reason) => !page.includes(reason))).toEqual([]);
});

test.each([...renderPages()])('docs/%s matches the output of npm run docs', (file, text) => {
  expect(textOf(`docs/${file}`)).toBe(text);
});

test('the manual lists every n8n internal that is checked at run time', () => {
  const [checked = ''] = textOf('nodes/lib/n8nInternals/README.md').split('## Not checked');
  const listed = checked.match(/(?<=^- `)\w+(?=`)/gm);
  expect(listed).toEqual(Object.keys(INTERNALS));
});

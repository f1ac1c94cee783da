import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, dirname, join } from 'node:path';

import { textOf } from '../support/data/pages';

const ROOT = join(__dirname, '../..');
const { LEVELS } = jest.requireActual<{ LEVELS: Record<string, string[][]> }>(
  '../../.dependency-cruiser.mjs',
);

const foldersIn = (path: string) =>
  readdirSync(join(ROOT, path), { withFileTypes: true })
    .filter((entry) => entry.isDirectory())
    .map(({ name }) => name);

const LOWER = 'imports-only-lower-levels';

/** Each case: the importing file, its import, and the rule that the import violates. */
const IMPORTS = [
  ['src/engine/groups/down.ts', "import { value } from '../../base/core/target';", undefined],
  ['src/engine/groups/sibling.ts', "import { value } from './target';", undefined],
  ['src/engine/consumer/parent.ts', "import { value } from './setup/target';", undefined],
  ['src/base/core/up.ts', "import { value } from '../../engine/groups/target';", LOWER],
  ['src/llm/prices/type.ts', "import type { Type } from '../../engine/groups/target';", LOWER],
  ['src/engine/queues/inline.ts', "type T = import('../groups/target').Type;", LOWER],
  ['src/base/redis/peer.ts', "export * from '../rabbitmq/target';", LOWER],
  ['src/cli/entry.ts', "import { value } from '../target';", LOWER],
  ['src/fresh/user.ts', "import { value } from '../base/core/target';", 'folder-needs-a-level'],
  ['src/engine/fresh/user.ts', "import { value } from '../groups/target';", 'folder-needs-a-level'],
  ['src/engine/consumer/admission/peer.ts', "import { value } from '../setup/target';", LOWER],
  ['src/engine/consumer/session/child.ts', "import { value } from '../target';", LOWER],
  [
    'nodes/AgentSwarm/raw.ts',
    "import { value } from '../lib/n8nInternals/access/context';",
    'undeclared-properties-stay-in-the-adapter',
  ],
  ['nodes/lib/forms/up.ts', "import type { Type } from '../../AgentSwarm/target';", LOWER],
  ['nodes/AgentSwarmTrigger/peer.ts', "import { value } from '../AgentSwarm/target';", LOWER],
] as const;
const TARGETS = [
  'src',
  'src/base/core',
  'src/base/rabbitmq',
  'src/engine/groups',
  'src/engine/consumer',
  'src/engine/consumer/setup',
  'nodes/AgentSwarm',
];

test('lint rejects every import that does not point to a lower architectural layer', () => {
  const tree = mkdtempSync(join(tmpdir(), 'agent-swarm-layers-'));
  const write = (file: string, text: string) => {
    mkdirSync(dirname(join(tree, file)), { recursive: true });
    writeFileSync(join(tree, file), text);
  };
  try {
    for (const folder of TARGETS) {
      write(`${folder}/target.ts`, 'export const value = 1;\nexport type Type = number;\n');
    }
    write('nodes/lib/n8nInternals/access/context.ts', 'export const value = 1;\n');
    for (const [file, text] of IMPORTS) write(file, text);
    const program = join(ROOT, 'node_modules/dependency-cruiser/bin/dependency-cruiser.mjs');
    const args = [program, '--config', join(ROOT, '.dependency-cruiser.mjs'), 'src', 'nodes'];
    const { status, stdout } = spawnSync(process.execPath, args, {
      cwd: tree,
      encoding: 'utf8',
      env: { ...process.env, NO_COLOR: '1' },
    });
    const found = [...stdout.matchAll(/error ([\w-]+): (\S+)/g)].map(
      ([, rule, file]) => `${file} ${rule}`,
    );
    const expected = IMPORTS.flatMap(([file, , rule]) => (rule ? `${file} ${rule}` : []));
    expect(found.sort()).toEqual(expected.sort());
    expect(status).not.toBe(0);
  } finally {
    rmSync(tree, { recursive: true, force: true });
  }
});

/** The folders in the tree of the architecture page, which indents each depth by two spaces. */
function documentedFolders() {
  const [, tree = ''] =
    /```text\n([^`]+)```/.exec(textOf('docs/development/architecture.md')) ?? [];
  const path: string[] = [];
  return [...tree.matchAll(/^( *)(\w+)\/ /gm)].map(([, indent = '', name = '']) => {
    path.splice(indent.length / 2, Infinity, name);
    return path.join('/');
  });
}

test.each(Object.entries(LEVELS))(
  'the architecture page lists the subfolders of %s in the order that lint enforces',
  (root, levels) => {
    const shown = documentedFolders().filter((folder) => dirname(folder) === root);
    expect(shown.map((folder) => basename(folder))).toEqual(levels.flat());
    expect(foldersIn(root).sort()).toEqual(levels.flat().sort());
  },
);

test.each([
  ['unit', ['examples']],
  [
    'integration',
    ['faults', 'guarantees', 'install', 'security', 'upgrade', 'engine/consumer/crashes'],
  ],
])('the folders of the %s tests mirror those of the source', (level, others) => {
  const withoutSource = (path: string): string[] =>
    foldersIn(join('test', level, path)).flatMap((name) => {
      const folder = join(path, name);
      const hasSource = ['src', '.'].some((root) => existsSync(join(ROOT, root, folder)));
      return hasSource && !others.includes(folder) ? withoutSource(folder) : folder;
    });
  expect(withoutSource('').sort()).toEqual(others.toSorted());
});

/** Returns whether the levels allow one folder to use another. */
function mayUse(from: string, to: string): boolean {
  const [user, used] = [from.split('/'), to.split('/')];
  const depth = user.findIndex((name, at) => name !== used[at]);
  const levels = LEVELS[user.slice(0, depth).join('/')] ?? [];
  const levelOf = (name = '') => levels.findIndex((level) => level.includes(name));
  return from === to || (depth >= 0 && levelOf(used[depth]) < levelOf(user[depth]));
}

test('a Lua script includes only files of its own folder and of lower levels', () => {
  const files = readdirSync(join(ROOT, 'src'), { recursive: true, encoding: 'utf8' });
  const includes = files
    .filter((file) => file.endsWith('.lua'))
    .flatMap((file) =>
      [...textOf(`src/${file}`).matchAll(/^-- include (.+)$/gm)].map(([, included = '']) => ({
        file,
        from: `src/${file.replace(/\/lua\/.*/, '')}`,
        to: `src/${dirname(included)}`,
      })),
    );
  expect(includes.length).toBeGreaterThan(100);
  expect(includes.filter(({ from, to }) => !mayUse(from, to))).toEqual([]);
  expect(mayUse('src/engine/tasks/records', 'src/engine/tasks/lifecycle')).toBe(false);
});

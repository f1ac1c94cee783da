import { execFile } from 'node:child_process';
import { readFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';

import { VERSIONS } from '../../nodes/lib/forms/versions';
import { schemaVersionOf } from '../support/nodes/nodeVersions';
import { listFolder } from '../support/data/repositoryFiles';

const run = promisify(execFile);
const ROOT = join(__dirname, '../..');

/** A node or credential, loaded as n8n does it: by instantiating the class that is named after its file. */
interface Found {
  file: string;
  icon: string | { light: string; dark: string };
  name: string;
}

interface Manifest {
  name: string;
  main: string;
  bin: Record<string, string>;
  dependencies: Record<string, string>;
  n8n: { nodes: string[]; credentials: string[] };
}

/** The report of `npm pack --dry-run`. */
interface Packed {
  files: { path: string }[];
}

/**
 * The output of the `START` script:
 *
 * - `built`: the node types that n8n reads from the prebuilt JSON files.
 * - `fresh`: the node types that n8n reads from the code.
 * - `loaded`: the modules that n8n loads when it uses the prebuilt files.
 */
interface Started {
  built: object;
  fresh: object;
  loaded: string[];
}

const LOOK = `
const { n8n } = require('./package.json');
const { basename } = require('node:path');
const found = [...n8n.nodes, ...n8n.credentials].map((file) => {
  const made = new (require('./' + file)[basename(file).split('.')[0]])();
  const { name, icon } = made.description ?? made;
  return { file, name, icon };
});
console.log(JSON.stringify(found));
`;

/** A script that imitates n8n's startup: it loads the package lazily, and then the code of every credential. */
const START = `
const { LazyPackageDirectoryLoader, PackageDirectoryLoader } = require('n8n-core/dist/nodes-loader');
const { relative } = require('node:path');
const start = async (Loader) => {
  const loader = new Loader('.');
  await loader.loadAll();
  return loader;
};
void (async () => {
  const built = await start(LazyPackageDirectoryLoader);
  Object.keys(built.known.credentials).forEach((name) => built.getCredential(name));
  const files = Object.keys(require.cache).map((file) => relative('.', file));
  const loaded = files.filter((file) => file.startsWith('dist'));
  const fresh = await start(PackageDirectoryLoader);
  const tell = ({ known, types }) => ({ known, types });
  console.log(JSON.stringify({ built: tell(built), fresh: tell(fresh), loaded }));
})();
`;

/**
 * Checks the build that `npm test` has produced. test/e2e/install/install.single.extended.test.ts checks that a fresh clone can build
 * the package.
 */
describe('the package', () => {
  let manifest: Manifest;
  let found: Found[];
  let packed: Packed;

  beforeAll(async () => {
    manifest = JSON.parse(await readFile(join(ROOT, 'package.json'), 'utf8')) as Manifest;
    const { stdout } = await run(process.execPath, ['-e', LOOK], { cwd: ROOT });
    found = JSON.parse(stdout) as Found[];
    const report = await run('npm', ['pack', '--dry-run', '--json'], { cwd: ROOT });
    [packed] = Object.values(JSON.parse(report.stdout) as object) as [Packed];
  });

  it('contains every node and credential listed in package.json, with its icons', async () => {
    const { nodes, credentials } = manifest.n8n;
    expect(found.map(({ file }) => file)).toEqual([...nodes, ...credentials]);
    for (const { file, icon } of found) {
      const icons = typeof icon === 'string' ? [icon] : [icon.light, icon.dark];
      for (const name of icons) {
        const path = join(ROOT, dirname(file), name.replace(/^file:/, ''));
        expect(await readFile(path, 'utf8')).toContain('<svg');
      }
    }
  });

  it("has the codex metadata that makes each node searchable in n8n's nodes panel", async () => {
    for (const { file, name } of found.filter((one) => one.file.endsWith('.node.js'))) {
      const codex = JSON.parse(await readFile(join(ROOT, `${file}on`), 'utf8')) as Record<
        string,
        unknown
      >;
      const isModel = name === 'rateLimitedChatModel';
      const looksFor: Record<string, readonly string[]> = {
        rateLimitedChatModel: ['rate limit', '429', 'tokens per minute'],
        runInParallel: ['wait for all', 'merge', 'sub-workflow'],
      };
      expect(codex).toMatchObject({
        node: `${manifest.name}.${name}`,
        // n8n silently ignores a codex file that has no `resources`.
        resources: expect.any(Object),
        alias: expect.arrayContaining([
          'swarm',
          ...(looksFor[name] ?? ['rate limit', 'rabbitmq', 'dead letter']),
        ]),
      });
      // Only the chat model may be in the AI category. The normal search in n8n's nodes panel hides AI nodes, unless
      // they are root nodes such as AI Agent.
      expect(codex.categories).toEqual(isModel ? ['AI'] : expect.not.arrayContaining(['AI']));
    }
  });

  it('ships prebuilt node descriptions, so that n8n loads no node and no engine code at startup', async () => {
    // The output has all descriptions twice, which exceeds the default buffer of 1 MiB.
    const options = { cwd: ROOT, maxBuffer: 4 * 1024 * 1024 };
    const { stdout } = await run(process.execPath, ['-e', START], options);
    const { built, fresh, loaded } = JSON.parse(stdout) as Started;
    expect(built).toEqual(fresh);
    // Only the listener for the start of executions and the check for a new leader are loaded with the credentials.
    expect(loaded.filter((file) => !file.startsWith('dist/credentials/')).sort()).toEqual(
      [
        'activation/newLeader',
        'executions/errors/notes',
        'executions/listRunNotes',
        'executions/meteringPlan',
        'metering/callerMeters',
        ...[
          'access/context',
          'access/environment',
          'access/safely',
          'access/services',
          'access/triggerType',
          'access/withExecute',
          'instance/publication',
          'otherExecutions/executionRecord',
          'runningExecution/lifecycle',
        ].map((name) => `n8nInternals/${name}`),
        'startup/everyExecution',
      ].map((name) => `dist/nodes/lib/${name}.js`),
    );
    const written = ['known', 'types'].flatMap((folder) =>
      ['credentials', 'nodes'].map((kind) => `dist/${folder}/${kind}.json`),
    );
    expect(packed.files.map(({ path }) => path)).toEqual(expect.arrayContaining(written));
  });

  it.each(VERSIONS)('has every output schema for node version %s', async (version) => {
    const source = join(ROOT, 'nodes/AgentSwarm/__schema__/v1.0.0');
    const files = listFolder(source, { recursive: true }).filter((file) => file.endsWith('.json'));
    expect(files).toContain('task/get.json');
    const built = `dist/nodes/AgentSwarm/__schema__/v${schemaVersionOf(version)}`;
    expect(packed.files.map(({ path }) => path)).toEqual(
      expect.arrayContaining(files.map((file) => `${built}/${file}`)),
    );
  });

  it('contains only the build output, README, changelog, licence and package.json', () => {
    const outside = packed.files
      .map(({ path }) => path)
      .filter((path) => !path.startsWith('dist/'));
    expect(outside.sort()).toEqual(['CHANGELOG.md', 'LICENSE', 'README.md', 'package.json']);
    // Type declarations are excluded: the package is not meant to be used as a library, and is a quarter smaller
    // without them.
    const strange = packed.files.filter(
      ({ path }) =>
        path.startsWith('dist/') &&
        !/^dist\/(?!.*(\.test\.|\.d\.)).+\.(js|json|svg|lua|css|txt)$/.test(path),
    );
    expect(strange).toEqual([]);
  });

  it('provides the CLI both as agent-swarm and under the package name', async () => {
    const { bin } = manifest;
    expect(Object.keys(bin).sort()).toEqual(['agent-swarm', manifest.name]);
    for (const file of Object.values(bin)) {
      expect(await readFile(join(ROOT, file), 'utf8')).toMatch(/^#!\/usr\/bin\/env node\n/);
      const { stdout } = await run(process.execPath, [file, '--help'], { cwd: ROOT });
      expect(stdout).toContain('Usage: agent-swarm');
    }
  });

  it('has the package.json fields that n8n and npm require', () => {
    expect(manifest).toMatchObject({
      name: expect.stringMatching(/^n8n-nodes-/),
      version: expect.stringMatching(/^\d+\.\d+\.\d+$/),
      license: 'MIT',
      author: { name: expect.any(String) },
      keywords: expect.arrayContaining(['n8n-community-node-package', 'rabbitmq', 'redis']),
      engines: { node: expect.stringMatching(/^>=\d/) },
      peerDependencies: { 'n8n-workflow': '*' },
      n8n: { n8nNodesApiVersion: 1 },
    });
    expect(packed.files.map(({ path }) => path)).toContain(manifest.main);
    // n8n strips optional dependencies and installs the others itself, so none may be optional or bundled.
    for (const no of ['optionalDependencies', 'bundleDependencies', 'bundledDependencies']) {
      expect(manifest).not.toHaveProperty(no);
    }
    // Dependencies are pinned, so that users install the versions that were tested.
    for (const version of Object.values(manifest.dependencies)) {
      expect(version).toMatch(/^\d+\.\d+\.\d+$/);
    }
  });
});

import { execFile } from 'node:child_process';
import { existsSync, readFileSync, statfsSync } from 'node:fs';
import { chmod, mkdir, rm, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';

import { temporaryFolder, type TemporaryFolder } from '../support/process/temporaryFolder';

/* Tests the setup checks that `npm test` and `npm run demo` run first in a fresh clone. */

type Env = Readonly<Record<string, string | undefined>>;
interface Program {
  variable: string;
  files: string[];
  places(): string[];
  oldest?: string;
  versionIn?(folder: string): string;
}
type Plan = Record<'rabbitmq' | 'redis', { kind: string; text?: string; missing?: boolean }>;

const moduleOf = (name: string) => join(__dirname, `../../scripts/setup/${name}.mjs`);
const { PROGRAMS } = jest.requireActual<{
  PROGRAMS: Record<'rabbitmq' | 'redis' | 'postgres', Program>;
}>(moduleOf('places'));
const { planServers, imageNotices } = jest.requireActual<{
  planServers(needs: { urls?: string[] }, env: Env): Promise<Plan>;
  imageNotices(plan: Plan): string[];
}>(moduleOf('servers'));

let folder: TemporaryFolder;
beforeEach(async () => {
  folder = await temporaryFolder('setup');
});
afterEach(async () => {
  jest.restoreAllMocks();
  await folder.remove();
});
const at = (path: string) => join(folder.path, path);
/** Creates an executable file and its parent folders, and returns the folder that contains it. */
async function file(path: string, text = ''): Promise<string> {
  await mkdir(dirname(at(path)), { recursive: true });
  await writeFile(at(path), text);
  await chmod(at(path), 0o755);
  return dirname(at(path));
}
const script = (name: string, text: string) => file(name, `#!/bin/sh\n${text}\n`);

test('an outdated Node version is rejected with a command that installs a newer version', () => {
  const { nodeFault } = jest.requireActual<{ nodeFault(command: string, version: string): object }>(
    moduleOf('start'),
  );
  for (const version of ['26.0.0', '26.15.1', '100.0.0']) {
    expect(nodeFault('npm test', version)).toBeUndefined();
  }
  expect(nodeFault('npm test', '24.16.0')).toEqual({
    text: 'Node 26 or newer: this is 24.16.0',
    paste: expect.stringMatching(
      /^curl -fsS https:\/\/nodejs\.org\/dist\/v26\S+ \| tar -xzC ~ && PATH=\S+ npm test$/,
    ),
  });
});

test('setup lists all missing prerequisites at once, and installs nothing', async () => {
  const demo = [join(__dirname, '../../scripts/demo.mjs'), '--once', '--rabbitmq'];
  const env = {
    PATH: folder.path,
    RABBITMQ_URL: 'localhost:5672',
    AGENT_SWARM_REDIS_BIN: folder.path,
    AGENT_SWARM_NODE: process.execPath,
    AGENT_SWARM_N8N: '',
    AGENT_SWARM_CACHE: process.execPath,
  };
  const running = promisify(execFile)(process.execPath, demo, { env });
  const { code, stdout, stderr } = await running.then(
    () => ({ code: 0, stdout: '', stderr: '' }),
    (error: unknown) => error as { code: number; stdout: string; stderr: string },
  );
  expect(code).toBe(1);
  expect((stdout + stderr).trim().split('\n')).toEqual([
    'Missing:',
    '  A valid RABBITMQ_URL: it must begin with amqp:// or amqps://',
    `  Redis 7 or newer, or Valkey: not found in AGENT_SWARM_REDIS_BIN=${folder.path}`,
    `  A writable folder: cannot write to ${process.execPath} (EEXIST); set AGENT_SWARM_CACHE to another folder`,
  ]);
});

test('the n8n lock file matches the pinned n8n version, has checksums and contains no registry URL', () => {
  const { N8N_VERSION } = jest.requireActual<{ N8N_VERSION: string }>(moduleOf('n8nHost'));
  const text = readFileSync(join(__dirname, '../../scripts/setup/n8n-lock.json'), 'utf8');
  const { packages } = JSON.parse(text) as {
    packages: Record<string, { version?: string; integrity?: string }>;
  };
  expect(packages['node_modules/n8n']?.version).toBe(N8N_VERSION);
  expect(Object.keys(packages).filter((path) => !packages[path]?.integrity)).toEqual(['']);
  expect(text.match(/\w+:\/\/[^"]*/g)).toBeNull();
});

test('a full disk is reported before anything is installed', () => {
  const { spaceFaults } = jest.requireActual<{ spaceFaults(needed: object[]): string[] }>(
    moduleOf('space'),
  );
  const { bavail, bsize } = statfsSync(folder.path);
  const need = (name: string, bytes = bavail * bsize * 0.7) => ({ folder: at(name), bytes });
  expect(spaceFaults([need('a'), need('nothing', 0)])).toEqual([]);
  expect(spaceFaults([need('a'), need('b')])).toEqual([
    expect.stringMatching(/^\d+\.\d GB of disk space: \S+ has \d+\.\d GB$/),
  ]);
});

test.each([
  ['linux', { ID: 'fedora' }, 'sudo dnf install -y rabbitmq-server valkey'],
  ['darwin', {}, 'brew install rabbitmq redis'],
  // On apt-based systems, setup unpacks the server packages itself if they are recent enough.
  ['linux', { ID: 'linuxmint', ID_LIKE: 'ubuntu debian' }, undefined],
] as [string, Record<string, string>, string | undefined][])(
  'on %s with OS release %j, the suggested install command is %s',
  (platform, release, command) => {
    const { installLine, packageManager } = jest.requireActual<{
      installLine(programs: Program[], manager?: string): string | undefined;
      packageManager(platform: string, release: object): string;
    }>(moduleOf('system'));
    const { rabbitmq, redis } = PROGRAMS;
    const line = installLine([rabbitmq, redis], packageManager(platform, release));
    expect(line).toBe(command);
  },
);

describe('the choice of RabbitMQ and Redis servers', () => {
  const plan = (env: Env = {}, urls: string[] = []) =>
    planServers({ urls }, { PATH: folder.path, AGENT_SWARM_CACHE: at('cache'), ...env });
  const named = () => ({
    AGENT_SWARM_RABBITMQ_BIN: folder.path,
    AGENT_SWARM_REDIS_BIN: folder.path,
  });

  // Hide any servers that are installed on this machine.
  beforeEach(() => {
    jest.spyOn(PROGRAMS.rabbitmq, 'places').mockReturnValue([]);
    jest.spyOn(PROGRAMS.redis, 'places').mockReturnValue([]);
  });

  test('uses RABBITMQ_URL and REDIS_URL only for the servers listed in the urls option', async () => {
    await script('docker', 'exit 0');
    const given = { RABBITMQ_URL: 'amqps://host/vhost', REDIS_URL: 'redis://host:6380/2' };
    expect(await plan(given, ['rabbitmq', 'redis'])).toEqual({
      rabbitmq: { kind: 'url', url: 'amqps://host/vhost' },
      redis: { kind: 'url', url: 'redis://host:6380/2' },
    });
    expect(await plan(given, ['redis'])).toMatchObject({
      rabbitmq: { kind: 'docker' },
      redis: { kind: 'url' },
    });
    expect(await plan(given)).toMatchObject({
      rabbitmq: { kind: 'docker' },
      redis: { kind: 'docker' },
    });
  });

  test('prefers the folders in AGENT_SWARM_*_BIN and on the PATH to Docker', async () => {
    await script('docker', 'exit 0');
    await script('rabbitmq-server', '');
    await script('redis-server', 'echo "Redis server v=7.0.15"');
    const here = { kind: 'local', folder: folder.path };
    expect(await plan()).toEqual({ rabbitmq: here, redis: here });
    expect(await plan(named())).toEqual({ rabbitmq: here, redis: here });
  });

  test('uses Docker when its daemon responds, and announces the download size', async () => {
    await script('docker', '[ "$1" = version ]');
    const planned = await plan();
    expect(planned.rabbitmq).toEqual({ kind: 'docker', image: 'rabbitmq:4.2', missing: true });
    expect(imageNotices(planned)).toEqual([
      'Docker image rabbitmq:4.2: about 110 MB',
      'Docker image valkey/valkey:9: about 50 MB',
    ]);
  });

  /**
   * Creates a mock Docker client whose context points to `endpoint`. Instead of connecting, it creates the file
   * `contacted`.
   */
  const dockerAt = (endpoint: string) =>
    script(
      'docker',
      `if [ "$1" = context ]; then echo ${endpoint}; else : >${at('contacted')}; fi`,
    );

  test('uses Docker when its context is a local socket', async () => {
    await dockerAt(`unix://${at('docker.sock')}`);
    expect((await plan()).rabbitmq.kind).toBe('docker');
  });

  test.each([
    ['DOCKER_HOST', '', { DOCKER_HOST: 'tcp://127.0.0.1:1' }],
    ['the Docker context', 'ssh://me@127.0.0.1:1', {}],
  ])(
    'uses local binaries and never contacts Docker when %s names a remote daemon',
    async (_source, endpoint, env) => {
      await dockerAt(endpoint);
      jest.spyOn(PROGRAMS.redis, 'places').mockReturnValue([await script('bin/valkey-server', '')]);
      expect(await plan(env)).toMatchObject({
        rabbitmq: { kind: 'missing', text: expect.stringMatching(/remote daemon is not used/) },
        redis: { kind: 'local' },
      });
      expect(existsSync(at('contacted'))).toBe(false);
    },
  );
});

/**
 * Evaluates `code` in a process that pretends to run on another system, and returns the result. The code sees the
 * exports of the set-up as `setup`, and no programs except for the mocks in the test's folder.
 */
async function simulate(system: string, code: string, more: Env = {}): Promise<unknown> {
  const [platform, arch] = system.split(' ');
  const modules = ['places', 'stages', 'programs', 'missing', 'start', 'node24', 'prepare'];
  const source = `
    import fs from 'node:fs';
    import { syncBuiltinESMExports } from 'node:module';
    const setup = {};
    for (const path of ${JSON.stringify(modules.map(moduleOf))}) Object.assign(setup, await import(path));
    for (const program of Object.values(setup.PROGRAMS)) program.places = () => [];
    const { readFileSync } = fs;
    fs.readFileSync = (path, ...rest) => path === '/etc/os-release' ? 'ID=ubuntu' : readFileSync(path, ...rest);
    fs.statfsSync = () => ({ bavail: 1e12, bsize: 1 });
    syncBuiltinESMExports();
    for (const [name, value] of Object.entries(${JSON.stringify({ platform, arch })})) {
      Object.defineProperty(process, name, { value });
    }
    console.log(JSON.stringify((await ${code}) ?? null));`;
  const env = { PATH: folder.path, HOME: at('home'), AGENT_SWARM_CACHE: at('cache'), ...more };
  const args = ['--input-type=module', '-e', source];
  return JSON.parse((await promisify(execFile)(process.execPath, args, { env })).stdout);
}

/** Returns the report of missing prerequisites on a simulated system, or an empty string if none is missing. */
const reportOn = (system: string, stages: string[], env?: Env) =>
  simulate(
    system,
    `setup.missingFor(${JSON.stringify(stages)}, 'npm test').then((faults) => faults.length ? setup.formatMissing(faults) : '')`,
    env,
  );

describe('on a system with apt', () => {
  /** Mocks an apt that offers these servers and no other package. It prints German unless the locale is C. */
  async function mockApt(rabbitMq: string, redis: string, { hasLists = true } = {}): Promise<void> {
    if (hasLists) await file('lists');
    await script('dpkg-deb', 'exit 1');
    await script('apt-config', '');
    await script('apt-get', `[ "$1" = update ] && : >"$APT_CONFIG.lists"`);
    await script(
      'apt-cache',
      `[ -e '${at('lists')}' ] || [ -e "$APT_CONFIG.lists" ] || exit 0
       if [ "$LC_ALL" = C ]; then label=Candidate; else label=Installationskandidat; fi
       case $2 in rabbitmq*) echo "  $label: ${rabbitMq}-1";; redis*) echo "  $label: 5:${redis}-1";; esac`,
    );
  }
  const SOURCES = `setup.planFor(['guarantees']).then(({ sources }) => sources)`;

  test('recent packages are preferred to conda-forge and Docker, for each server', async () => {
    await mockApt('3.9.13', '7.0.15');
    await script('docker', 'exit 0');
    await script('micromamba', 'exit 1');
    expect(await simulate('linux x64', SOURCES)).toEqual({
      rabbitmq: { kind: 'conda', package: expect.stringMatching(/^rabbitmq-server=4/) },
      redis: { kind: 'apt', package: 'redis-server' },
    });
  });

  test.each([
    ['x64', true, 'linux-64'],
    ['arm64', false, 'linux-aarch64'],
  ])(
    'outdated packages are reported with a remedy that needs no root (%s, package lists: %s)',
    async (arch, hasLists, build) => {
      await mockApt('3.9.13', '6.0.16', { hasLists });
      const report = await reportOn(`linux ${arch}`, ['demo']);
      expect(report).toMatch(/RabbitMQ.* has only 3\.9\.13.*\n.*Redis.* has only 6\.0\.16/);
      expect(report).toMatch(new RegExp(`Run this:\\n  curl .*/micromamba-${build} && chmod .*$`));
    },
  );

  test('the suggested command is enough to install both servers from conda-forge, once', async () => {
    await mockApt('3.9.13', '6.0.16');
    await script('download', '/bin/mkdir -p "$4"');
    await script('curl', `mkdir -p "\${4%/*}" && cat '${at('download')}' >"$4"`);
    const [, command = ''] = String(await reportOn('linux x64', ['guarantees'])).split('Run this:');
    expect(command).toMatch(/^\s*curl /);
    const env = { PATH: `${folder.path}:${process.env.PATH}`, HOME: at('home') };
    await promisify(execFile)('sh', ['-c', command], { env });

    const install = () => simulate('linux x64', `${SOURCES}.then(setup.programs)`);
    const installed = await install();
    expect(installed).toEqual({
      AGENT_SWARM_RABBITMQ_BIN: expect.stringContaining(at('cache/conda-rabbitmq-server')),
      AGENT_SWARM_REDIS_BIN: expect.stringContaining(at('cache/conda-valkey-server')),
    });
    await rm(at('home'), { recursive: true });
    expect(await install()).toEqual(installed);
  });

  test('a package that apt lacks is reported before anything is installed', async () => {
    await mockApt('3.12.1', '7.0.15');
    expect(await reportOn('linux x64', ['e2e'])).toContain('Chromium: apt has no package');
  });

  test("apt's error is reported if it cannot download the package lists", async () => {
    await mockApt('3.12.1', '7.0.15', { hasLists: false });
    await script('apt-get', 'echo "E: Failed to fetch InRelease" >&2; exit 100');
    expect(await reportOn('linux x64', ['guarantees'])).toContain('(Failed to fetch InRelease)');
  });
});

test('on macOS, the servers come from Homebrew even if micromamba is installed', async () => {
  await script('micromamba', 'exit 1');
  expect(await reportOn('darwin x64', ['demo'])).toMatch(/brew install rabbitmq redis$/);
});

test('a program from conda-forge is planned if micromamba is installed, and otherwise reported with the remedy', async () => {
  const plan = () => simulate('linux x64', `setup.planProgram('actionlint')`);
  expect(await plan()).toMatchObject({ text: expect.stringContaining('install micromamba') });
  await script('micromamba', 'exit 1');
  expect(await plan()).toMatchObject({ kind: 'conda' });
});

test.each(['guarantees', 'demo', 'e2e'])(
  'on Windows, the stage %s asks for WSL and nothing else',
  async (stage) => {
    const report = await reportOn('win32 x64', [stage]);
    expect(report).toMatch(/^Missing:\n.*WSL 2.*\nRun this:\n +wsl --install.*$/);
  },
);

test('on Windows, nothing is missing for building the package', async () => {
  expect(await reportOn('win32 x64', ['unit'])).toBe('');
});

test.each([
  ['darwin arm64', /^Missing:\n +Linux, for the whole suite.*$/],
  ['linux x64', /openssl.*\n.*promtool/],
])(
  'on %s, the two servers are enough for selected integration tests, but not for all',
  async (system, missing) => {
    await script('rabbitmq-server', '');
    await script('valkey-server', '');
    expect(await reportOn(system, ['integration', 'selection'])).toBe('');
    expect(await reportOn(system, ['integration'])).toMatch(missing);
  },
);

test.each([
  ['linux x64', false],
  ['darwin arm64', false],
  ['freebsd x64', true],
])('on %s, whether n8n runs on the same Node as the set-up is %s', async (system, isSame) => {
  expect(await simulate(system, 'setup.findNode24()?.bin')).toBe(isSame ? process.execPath : null);
});

describe('preparing the demo', () => {
  beforeEach(async () => {
    await script('rabbitmq-server', '');
    await script('valkey-server', '');
    await script('npm', `: >'${at('npm was run')}'`);
  });

  test.each([
    ['loads', '', undefined],
    ['has no binary', 'throw new Error("No native build was found")', 'legacy'],
  ])('selects a working expression engine if isolated-vm %s', async (_case, source, engine) => {
    await file('n8n/node_modules/sqlite3/build/Release/node_sqlite3.node');
    await file('n8n/node_modules/isolated-vm/index.js', source);
    const env = { AGENT_SWARM_N8N: at('n8n'), AGENT_SWARM_NODE: process.execPath };
    const found = (await simulate('darwin x64', `setup.prepare('demo')`, env)) as Env;
    expect(found.AGENT_SWARM_EXPRESSION_ENGINE).toBe(engine);
  });

  test.each([
    ['cannot be downloaded', false],
    ['does not start', true],
  ])('fails with a remedy before it downloads n8n, if Node 24 %s', async (_case, isDownloaded) => {
    if (isDownloaded) await script('micromamba', 'exit 0');
    const offline = `globalThis.fetch = () => Promise.reject(new Error('fetch failed'))`;
    const code = `(${offline}, setup.prepare('demo').catch((error) => error.message))`;
    const message = await simulate('linux x64', code);
    expect(existsSync(at('npm was run'))).toBe(false);
    expect(message).toMatch(/^Cannot install Node.*\nInstall Node 24/);
  });
});

test('the environment for tests has system and project variables, but no service URLs or API keys', () => {
  const kept = {
    HOME: folder.path,
    AGENT_SWARM_KEEP: '1',
    MODEL_RUNS: '5',
    HTTPS_PROXY: 'http://127.0.0.1:1',
  };
  const dropped = [
    ...['OPENAI_API_KEY', 'OPENAI_BASE_URL', 'ANTHROPIC_API_KEY', 'MODEL_API_KEY'],
    ...['RABBITMQ_URL', 'RABBITMQ_MANAGEMENT_URL', 'REDIS_URL', 'DB_TYPE', 'N8N_ENCRYPTION_KEY'],
    ...['LANGSMITH_TRACING', 'LANGCHAIN_TRACING_V2', 'OTEL_EXPORTER_OTLP_ENDPOINT'],
  ];
  const env = {
    ...kept,
    ...Object.fromEntries(dropped.map((name) => [name, 'exported'])),
    NO_PROXY: 'intranet',
  };
  const { isolatedEnvironment } = jest.requireActual<{ isolatedEnvironment(env: Env): Env }>(
    moduleOf('environment'),
  );
  const inherited = isolatedEnvironment(env);
  expect(dropped.filter((name) => name in inherited)).toEqual([]);
  expect(inherited).toMatchObject({ ...kept, NO_PROXY: 'intranet,127.0.0.1,localhost' });
});

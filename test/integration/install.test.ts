import { execFile } from 'node:child_process';
import { mkdir, readdir, readFile, symlink, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { homedir } from 'node:os';
import { delimiter, join } from 'node:path';
import { promisify } from 'node:util';

import { n8n } from '../../package.json';
import { integrationServers } from '../support/integrationServers';
import { redisFlags } from '../support/redisAddress';
import { temporaryFolder, type TemporaryFolder } from '../support/temporaryFolder';
import { newWorld, type World } from '../support/world';

jest.setTimeout(300_000);

const { npm, withoutOuterNpm } = jest.requireActual<{
  npm(args: string[], options: { cwd: string; env?: object }): Promise<void>;
  withoutOuterNpm(env: NodeJS.ProcessEnv): NodeJS.ProcessEnv;
}>('../../scripts/setup/run.mjs');
const { howToInstall } = jest.requireActual<{ howToInstall(from: string): string }>(
  '../../scripts/setup/howToInstall.mjs',
);

const run = promisify(execFile);
const ROOT = join(__dirname, '../..');
const NAME = 'n8n-nodes-agent-swarm';

/** As n8n loads it. */
const LOAD = `
const { PackageDirectoryLoader } = require('n8n-core/dist/nodes-loader');
const loader = new PackageDirectoryLoader('node_modules/${NAME}');
void loader.loadAll().then(() => console.log(JSON.stringify(Object.keys(loader.known.nodes))));
`;

/** Consumes until a task is settled. */
const CONSUME = `
const { Consumer, consumerSchema } = require('${NAME}');
const end = async () => {
  await (await consumer).close();
  process.exit();
};
const consumer = Consumer.start({
  ...JSON.parse(process.argv[1]),
  settings: consumerSchema.parse({ topology: { queue: 'work' } }),
  host: { start: async () => ({ kind: 'succeeded' }) },
  emit: (name) => name === 'settled' && end(),
});
`;

let folder: TemporaryFolder;
let world: World;
beforeAll(async () => {
  folder = await temporaryFolder('install');
  world = await newWorld();
});
afterAll(async () => {
  await world?.end();
  await folder?.remove();
});

/** Installs the pack into a new folder outside of the clone, and returns this folder. */
async function install(name: string, from: string, env = {}): Promise<string> {
  const target = join(folder.path, name);
  await mkdir(target);
  await npm(['install', `--prefix=${target}`, '--legacy-peer-deps', from], { cwd: target, env });
  return target;
}

/** n8n finds the nodes, and a task in RabbitMQ is done. */
async function expectToWork(installed: string, task: string): Promise<void> {
  const node = async (args: string[], env = {}) =>
    (await run(process.execPath, args, { cwd: installed, env: { PATH: process.env.PATH, ...env } }))
      .stdout;
  // n8n, too, lets packs find its own packages.
  const nodes = await node(['-e', LOAD], { NODE_PATH: join(ROOT, 'node_modules') });
  expect(JSON.parse(nodes)).toHaveLength(n8n.nodes.length);
  const { broker, redis, plain } = world;
  const options = { broker, redis, workflow: { name: 'installed' }, connect: 'fail_fast' };
  const settled = node(['-e', CONSUME, JSON.stringify(options)]);
  await Promise.race([settled, plain.waitForConsumers('work', 1, 30_000)]);
  await plain.publish('work', { task_id: task, intent: 'extract' });
  await settled;
  // As the manual starts it.
  const env = { PATH: `${process.env.PATH ?? ''}:${join(installed, 'node_modules', '.bin')}` };
  const flags = [...redisFlags(integrationServers().redis), `--prefix=${world.keys.prefix}`];
  const { stdout: found } = await run('agent-swarm', ['task', task, '--json', ...flags], { env });
  expect(JSON.parse(found)).toMatchObject([{ key: task, state: 'done' }]);
}

/**
 * A repository with the files of this one, as they are now. The packages that the build needs are in it as links, because
 * npm would take minutes to install them.
 */
async function commitSources(): Promise<{ address: string; commit: string }> {
  const repository = join(folder.path, 'repository');
  await mkdir(join(repository, 'node_modules'), { recursive: true });
  for (const name of await readdir(join(ROOT, 'node_modules'))) {
    await symlink(join(ROOT, 'node_modules', name), join(repository, 'node_modules', name));
  }
  const git = async (...args: string[]) =>
    (await run('git', args, { cwd: repository })).stdout.trim();
  await git('init', '--quiet');
  const sources = [`--git-dir=${join(repository, '.git')}`, `--work-tree=${ROOT}`];
  await run('git', [...sources, 'add', '.', ':!package-lock.json'], { cwd: ROOT });
  await git('add', '--force', 'node_modules');
  const author = ['-c', 'user.name=test', '-c', 'user.email=test@localhost'];
  await git(...author, 'commit', '--quiet', '--message=Sources');
  await git('tag', 'v0');
  return { address: `git+file://${repository}`, commit: await git('rev-parse', 'HEAD') };
}

test('the pack can be installed from a tag in git: it is built, n8n finds its nodes, and a task is done', async () => {
  const { address, commit } = await commitSources();
  const env = {
    // .npmrc of this repository forbids scripts, and npm passes that on to the tests.
    npm_config_ignore_scripts: 'false',
    // npm installs no packages for the build of an address that is in this variable.
    _PACOTE_NO_PREPARE_: `${address}#${commit}`,
  };
  await expectToWork(await install('from-git', `${address}#v0`, env), 'git');
});

/**
 * Stands in for Docker's client: the container is a folder with the paths of n8n's image. The commands run on this
 * machine.
 */
const DOCKER = `#!/bin/sh
case $1 in
cp) cp "$2" "$CONTAINER\${3#n8n:}" ;;
exec) shift 2 && eval "$(echo " $*" | sed "s# /# $CONTAINER/#g")" ;;
restart) ;;
*) exit 1 ;;
esac
`;

/** Runs the commands of an instruction in a folder, each with a home of its own, and returns where the pack is then. */
async function follow(instruction: string, name: string, cwd: string): Promise<string[]> {
  const [home, container, bin] = ['home', 'container', 'bin'].map((part) =>
    join(folder.path, name, part),
  ) as [string, string, string];
  for (const path of [home, join(container, 'tmp'), bin]) await mkdir(path, { recursive: true });
  await writeFile(join(bin, 'docker'), DOCKER, { mode: 0o755 });
  const env = {
    ...withoutOuterNpm(process.env),
    PATH: [bin, process.env.PATH].join(delimiter),
    HOME: home,
    CONTAINER: container,
    // Its settings and packages are those of the person who runs the tests.
    npm_config_userconfig: join(homedir(), '.npmrc'),
    npm_config_cache: join(homedir(), '.npm'),
  };
  const commands = [...instruction.matchAll(/^ {4}(.+)$/gm)].map(([, command = '']) => command);
  expect(commands).toHaveLength(2);
  for (const command of commands) await run('sh', ['-euc', command], { cwd, env });
  return [join(home, '.n8n/nodes'), join(container, 'home/node/.n8n/nodes')];
}

test('the commands that npm run package ends with install its file beside n8n and into its container', async () => {
  const packed = join(folder.path, 'packed');
  await mkdir(packed);
  const { stdout, stderr } = await run(process.execPath, ['scripts/package.mjs', packed], {
    cwd: ROOT,
  });
  const [beside, inside] = await follow(stderr, 'by-file', packed);
  await expectToWork(String(beside), 'file');
  await expectToWork(String(inside), 'docker');

  // The release has the same commands in its notes, with the address of its file.
  const file = await readFile(join(packed, stdout.trim()));
  const server = createServer((_request, response) => response.end(file));
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  try {
    const { port } = server.address() as AddressInfo;
    const address = `http://127.0.0.1:${port}/${stdout.trim()}`;
    const [released, releasedInside] = await follow(howToInstall(address), 'released', packed);
    await expectToWork(String(released), 'released');
    await expectToWork(String(releasedInside), 'released-docker');
  } finally {
    server.close();
  }
});

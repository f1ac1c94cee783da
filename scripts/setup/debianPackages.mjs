import { execFileSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdir, readdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { cacheFolder, installedOnce, withLock } from './cache.mjs';
import { hasProgram } from './places.mjs';
import { run } from './run.mjs';
import { step } from './say.mjs';
import { writeStarts } from './starts.mjs';
import { osRelease } from './system.mjs';

/** Whether this is Debian, Ubuntu or a similar system. */
export const hasPackages = (env) => hasProgram('apt-get', env) && hasProgram('dpkg-deb', env);

const nameOf = (apt) => `${osRelease().VERSION_CODENAME ?? 'debian'}-${apt.replaceAll(' ', '-')}`;

/** The folder with the programs of packages that were unpacked before, or undefined. */
export function unpackedBefore(apt, env = process.env) {
  const bin = join(cacheFolder(env), nameOf(apt), 'bin');
  return existsSync(bin) ? bin : undefined;
}

/**
 * Results of `offeredVersion` by environment. apt-cache takes most of a second, and the setup plans several times.
 *
 * @type {WeakMap<NodeJS.ProcessEnv, Map<string, string | undefined>>}
 */
const offered = new WeakMap();

/** The version of a package that this system offers; undefined when it has no package list yet. */
export function offeredVersion(name, env = process.env) {
  if (!offered.has(env)) offered.set(env, new Map());
  const versions = offered.get(env);
  if (!versions.has(name)) {
    const policy = execFileSync('apt-cache', ['policy', name], { env, encoding: 'utf8' });
    versions.set(name, /Candidate: (?:\d+:)?(\d[\d.]*)/.exec(policy)?.[1]);
  }
  return versions.get(name);
}

/**
 * Settings that let apt work in separate folders. They use the package sources and the proxy of the system, but not its
 * hooks, so that the system is not changed.
 */
function aptSettings(folder, archives, status) {
  const dump = execFileSync('apt-config', ['dump'], { encoding: 'utf8' });
  const settings = {
    'Dir::Etc::Main': '/dev/null',
    'Dir::Etc::Parts': '/dev/null',
    'Dir::State': join(folder, 'state'),
    'Dir::State::status': status,
    'Dir::Cache': join(folder, 'cache'),
    'Dir::Cache::archives': archives,
    'Debug::NoLocking': 'true',
    'APT::Sandbox::User': '',
    'APT::Install-Recommends': 'false',
    'Acquire::Languages': 'none',
  };
  return [
    ...dump.split('\n').filter((line) => /^Acquire::https?::/i.test(line)),
    ...Object.entries(settings).map(([name, value]) => `${name} "${value}";`),
  ].join('\n');
}

/** Downloads packages and their dependencies, except those that `status` lists as installed. apt verifies the files. */
async function download(apt, archives, status, accept) {
  const folder = join(cacheFolder(), 'apt');
  await mkdir(join(folder, 'state', 'lists', 'partial'), { recursive: true });
  await mkdir(join(archives, 'partial'), { recursive: true });
  const config = join(archives, 'apt.conf');
  await writeFile(config, aptSettings(folder, archives, status));
  const env = { ...process.env, APT_CONFIG: config, DEBIAN_FRONTEND: 'noninteractive' };
  // Fails when any package source of the system is broken, even one that is not needed here.
  const updateError = await run('apt-get', ['update'], { env }).catch((error) => error);
  accept(env);
  await run('apt-get', ['install', '--download-only', '-y', ...apt.split(' ')], { env }).catch(
    (error) => {
      throw updateError ?? error;
    },
  );
}

/**
 * Unpacks packages into a folder of the cache. Needs no root. Nothing is installed: no service starts, no user is
 * created, and deleting the folder removes everything. See starts.mjs for the content of the folder.
 *
 * @param apt names of packages, separated by spaces
 * @param whole also unpacks dependencies that this system has installed, except the C library
 * @param accept called before the download; it may check the versions with `offeredVersion`, to which it passes its
 *   argument, and throw
 */
export async function unpacked(apt, { whole = false, accept = () => {} } = {}) {
  const status = whole ? '/dev/null' : '/var/lib/dpkg/status';
  const fill = (folder) =>
    step(`Unpacking ${apt}`, async () => {
      const archives = join(folder, 'archives');
      await withLock('apt', () => download(apt, archives, status, accept));
      const root = join(folder, 'root');
      const packages = (await readdir(archives)).filter((name) => name.endsWith('.deb'));
      // The C library must match the dynamic loader, which is always that of the system.
      for (const name of packages.filter((it) => !it.startsWith('libc6_'))) {
        await run('dpkg-deb', ['--extract', join(archives, name), root]);
      }
      await rm(archives, { recursive: true });
      await writeStarts(folder);
    });
  return await installedOnce(nameOf(apt), fill);
}

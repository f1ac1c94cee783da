import { readFileSync, rmSync } from 'node:fs';
import { cp, mkdtemp, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { buildPackage } from './build.mjs';
import { cleanedUp } from './cleanUp.mjs';
import { dependencies } from './dependencies.mjs';
import { howToInstall } from './howToInstall.mjs';
import { repository } from './places.mjs';
import { npm } from './run.mjs';
import { say, step } from './say.mjs';

const CONTENT = ['CHANGELOG.md', 'LICENSE', 'README.md', 'dist'];

/**
 * Builds the package and writes its tarball to the folder `to`. A plain `npm pack` would skip the build, because .npmrc
 * disables scripts, so in a fresh clone the tarball would contain no code.
 *
 * `--no-file` builds without packing. The `prepare` script uses this when npm installs the package from a git URL or a
 * folder.
 */
export async function main([to = repository]) {
  await dependencies(repository);
  await step('Building the package', () => buildPackage(repository));
  if (to === '--no-file') return 0;
  const file = await createFile(resolve(to));
  console.log(file);
  say(`\nTo install it, run one of these in ${resolve(to)}:\n\n${howToInstall(file)}\n`);
  return 0;
}

/**
 * Creates the tarball, without the development-only fields of package.json. If `scripts` were kept, npm would warn
 * about `prepare` on every installation.
 */
async function createFile(to) {
  const manifest = JSON.parse(readFileSync(join(repository, 'package.json'), 'utf8'));
  for (const field of ['scripts', 'devEngines', 'devDependencies', 'overrides'])
    delete manifest[field];
  const folder = await mkdtemp(join(tmpdir(), 'agent-swarm-package-'));
  const pack = async () => {
    for (const name of CONTENT) {
      await cp(join(repository, name), join(folder, name), { recursive: true });
    }
    await writeFile(join(folder, 'package.json'), JSON.stringify(manifest, null, 2));
    await npm(['pack', `--pack-destination=${to}`], { cwd: folder });
  };
  await cleanedUp(pack, () => rmSync(folder, { recursive: true, force: true }));
  return `${manifest.name}-${manifest.version}.tgz`;
}

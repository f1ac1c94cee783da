import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'; // prettier-ignore
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { dependencies } from './setup/dependencies.mjs';
import { repository } from './setup/places.mjs';
import { npm } from './setup/run.mjs';
import { step } from './setup/say.mjs';
import { endWith, runTool } from './setup/tool.mjs';

/**
 * Builds a released version of the package from Git, with its example workflows, as a fixture for upgrade tests.
 *
 * @param commit tag or commit of the release
 * @param version overrides the version in that commit's package.json
 * @returns the version of the built package
 */
async function packRelease(commit, version) {
  await dependencies(repository);
  const folder = mkdtempSync(join(tmpdir(), 'agent-swarm-release-'));
  try {
    const files = execFileSync('git', ['archive', commit], { cwd: repository, maxBuffer: 2 ** 28 });
    execFileSync('tar', ['-x', '-C', folder], { input: files });
    symlinkSync(join(repository, 'node_modules'), join(folder, 'node_modules'));
    const manifest = join(folder, 'package.json');
    const release = JSON.parse(readFileSync(manifest, 'utf8'));
    release.version = version ?? release.version;
    // Each commit has its own build steps.
    const build = () => npm(['run', 'build'], { cwd: folder });
    await step(`Building version ${release.version}`, build);
    release.files.push('examples/*.json');
    writeFileSync(manifest, JSON.stringify(release, null, 2));
    await npm(['pack'], { cwd: folder });
    const fixtures = join(repository, 'test', 'releases', release.version);
    mkdirSync(fixtures, { recursive: true });
    const packed = readFileSync(join(folder, `${release.name}-${release.version}.tgz`));
    writeFileSync(join(fixtures, 'package.tgz'), packed);
    return release.version;
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

async function main([commit, version]) {
  if (!commit) throw new Error('Name the release: npm run fixtures -- <tag or commit> [version]');
  return await runTool('scripts/fixtures/write.ts', [await packRelease(commit, version)], 'smoke');
}

await endWith(main(process.argv.slice(2)));

import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { findManualUrl, MANUAL_URL_FILE, readIfPresent } from './manualUrl.mjs';
import { run } from './run.mjs';

/** `npm run build` as arguments for Node. It runs without a shell, and without npx, which may access the network. */
export const buildCommand = (repository) => [
  join(repository, 'node_modules/gulp/bin/gulp.js'),
  'build',
];

/** Files and folders that a build reads. */
const SOURCES = [
  ...['credentials', 'nodes', 'src', 'gulpfile.js'],
  ...['package.json', 'tsconfig.json', 'tsconfig.build.json'],
];

/**
 * Returns the latest modification time in a file or folder tree, as Unix time in ms. Folder times count too, so
 * deletions are detected.
 */
function newest(path) {
  const stat = statSync(path);
  if (!stat.isDirectory()) return stat.mtimeMs;
  return Math.max(stat.mtimeMs, ...readdirSync(path).map((name) => newest(join(path, name))));
}

/**
 * Returns whether the build is complete and newer than all sources. The CLI's executable bit marks completion, because
 * the last build step sets it.
 */
export function isBuilt(repository) {
  if (readIfPresent(repository, MANUAL_URL_FILE) !== findManualUrl(repository)) return false;
  const built = statSync(join(repository, 'dist/src/cli/main.js'), { throwIfNoEntry: false });
  const changed = () => SOURCES.map((source) => newest(join(repository, source)));
  return built !== undefined && (built.mode & 0o111) > 0 && built.ctimeMs > Math.max(...changed());
}

/** Builds the package if any source has changed. Tool output is shown only if a step fails. */
export async function buildPackage(repository) {
  if (isBuilt(repository)) return;
  await run(process.execPath, buildCommand(repository), { cwd: repository });
}

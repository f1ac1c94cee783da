import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { run } from './run.mjs';

/** The steps of `npm run build` as arguments for Node: without a shell, and without npx, which may use the network. */
export const buildCommands = (repository) => {
  const tool = (path) => join(repository, 'node_modules', path);
  return [
    [tool('gulp/bin/gulp.js'), 'clean'],
    [tool('typescript/bin/tsc'), '-p', 'tsconfig.build.json'],
    [tool('gulp/bin/gulp.js'), '--series', 'indent', 'assets', 'descriptions', 'program'],
  ];
};

/** Files and folders that a build reads. */
const SOURCES = [
  ...['credentials', 'nodes', 'src', 'gulpfile.js'],
  ...['package.json', 'tsconfig.json', 'tsconfig.build.json'],
];

/** Time of the last change in a file or folder, ms. Deleting a file changes its folder. */
function newest(path) {
  const stat = statSync(path);
  if (!stat.isDirectory()) return stat.mtimeMs;
  return Math.max(stat.mtimeMs, ...readdirSync(path).map((name) => newest(join(path, name))));
}

/** Whether nothing has changed since the last build. The last step of a build makes the program executable. */
export function isBuilt(repository) {
  const built = statSync(join(repository, 'dist/src/cli/main.js'), { throwIfNoEntry: false });
  const changed = () => SOURCES.map((source) => newest(join(repository, source)));
  return built !== undefined && (built.mode & 0o111) > 0 && built.ctimeMs > Math.max(...changed());
}

/** Builds if anything has changed. Shows the output of the tools only in the error when they fail. */
export async function buildPackage(repository) {
  if (isBuilt(repository)) return;
  for (const command of buildCommands(repository)) {
    await run(process.execPath, command, { cwd: repository });
  }
}

const { spawn } = require('node:child_process');
const { once } = require('node:events');
const { chmod, cp, rm, writeFile } = require('node:fs/promises');
const { finished } = require('node:stream/promises');
const { dest, series, src } = require('gulp');
const tsx = require('tsx/cjs/api');

/**
 * Static files that are copied to dist: icons, codex files (a node's category in n8n's node panel), output schemas (the
 * fields that the editor suggests before the first execution), Lua scripts, and the dashboard's CSS and browser script.
 */
const ASSETS = ['nodes', 'credentials']
  .flatMap((folder) => [`${folder}/**/*.{svg,png}`, `${folder}/**/*.node.json`])
  .concat('nodes/**/__schema__/**/*.json', 'src/**/*.{lua,css}', 'src/server/dashboard/browser.js');

const OUTPUT_SCHEMAS = 'nodes/AgentSwarm/__schema__';

/**
 * Copies the output schemas into a folder for each node version. The source tree holds only one set, because all
 * versions have the same outputs. But n8n looks only in the folder of a node's exact version.
 *
 * `VERSIONS` is imported from the TypeScript source, because `npm run dev` copies the assets before it compiles.
 */
const copyOutputSchemas = async () => {
  const { VERSIONS } = tsx.require('./nodes/lib/forms/versions.ts', __filename);
  const first = `dist/${OUTPUT_SCHEMAS}/v1.0.0`;
  for (const version of VERSIONS) {
    const [major, minor = 0] = String(version).split('.');
    const target = `dist/${OUTPUT_SCHEMAS}/v${major}.${minor}.0`;
    if (target !== first) await cp(first, target, { recursive: true });
  }
};

// `encoding: false` copies raw bytes. Decoding as text would corrupt PNG files.
const assets = async () => {
  const files = src(ASSETS, { base: '.', encoding: false });
  await finished(files.pipe(dest('dist')).resume());
  await copyOutputSchemas();
  const { findManualUrl, MANUAL_URL_FILE } = await import('./scripts/setup/manualUrl.mjs');
  await writeFile(MANUAL_URL_FILE, findManualUrl(__dirname));
};

/** Runs a dependency's program with this Node, without a shell or npx. */
async function runTool(program, ...args) {
  const options = { cwd: __dirname, stdio: 'inherit' };
  const [code] = await once(
    spawn(process.execPath, [require.resolve(program), ...args], options),
    'exit',
  );
  if (code !== 0) throw new Error(`${program} failed`);
}

const compile = () => runTool('typescript/bin/tsc', '-p', 'tsconfig.build.json');

/** Deletes dist, so that stale files from an earlier build are neither packaged nor loaded. */
const clean = () => rm('dist', { recursive: true, force: true });

/**
 * Generates the node and credential metadata in dist/known and dist/types from the compiled code and the codex files.
 * The metadata lets n8n load a node's code lazily, on first use.
 */
const descriptions = async () => {
  await runTool('n8n-core/bin/generate-metadata');
  // The generator also writes method lists, which are only used to validate n8n's built-in packages.
  await rm('dist/methods', { recursive: true });
};

/** Makes the CLI executable in a checkout. For an installed package, npm sets this mode itself. */
const program = () => chmod('dist/src/cli/main.js', 0o755);

module.exports = {
  assets,
  build: series(clean, compile, assets, descriptions, program),
  clean,
};

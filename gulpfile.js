const { execFile } = require('node:child_process');
const { chmod, cp, rm } = require('node:fs/promises');
const { finished } = require('node:stream/promises');
const { promisify } = require('node:util');
const { dest, src } = require('gulp');
const tsx = require('tsx/cjs/api');

/**
 * Files beside the compiled ones: icons, the codex files that place a node in n8n's panel, the fields of outputs that the editor offers before
 * the first execution, and the scripts for Redis.
 */
const ASSETS = ['nodes', 'credentials']
  .flatMap((folder) => [`${folder}/**/*.{svg,png}`, `${folder}/**/*.node.json`])
  .concat('nodes/**/__schema__/**/*.json', 'src/**/*.{lua,css}', 'src/server/dashboard/browser.js');

const OUTPUT_SCHEMAS = 'nodes/AgentSwarm/__schema__';

/**
 * The editor requests the output schemas of a node's exact version, and n8n does not fall back to another version. All versions have the same
 * outputs, so the source tree holds one set. VERSIONS is read from the source because `npm run dev` copies the assets before it compiles.
 */
const copyOutputSchemas = async () => {
  const { VERSIONS } = tsx.require('./nodes/shared/versions.ts', __filename);
  for (const version of VERSIONS) {
    const [major, minor = 0] = String(version).split('.');
    const target = `dist/${OUTPUT_SCHEMAS}/v${major}.${minor}.0`;
    await cp(`${OUTPUT_SCHEMAS}/v1.0.0`, target, { recursive: true });
  }
};

// As bytes: read as text, a png is broken.
const assets = async () => {
  await finished(src(ASSETS, { base: '.', encoding: false }).pipe(dest('dist')).resume());
  await copyOutputSchemas();
};

/** What an older build left behind would be packed and loaded. */
const clean = () => rm('dist', { recursive: true, force: true });

/**
 * What n8n shows of nodes and credentials, in dist/known and dist/types: with it, it loads the code of a node when the node is first used. It is
 * read out of what was compiled, with the codex files beside it.
 */
const descriptions = async () => {
  const generator = require.resolve('n8n-core/bin/generate-metadata');
  await promisify(execFile)(process.execPath, [generator], { cwd: __dirname });
  // Lists of methods that n8n's own packages are checked by.
  await rm('dist/methods', { recursive: true });
};

/** npm does it for those who install; in a clone npx starts the file itself. */
const program = () => chmod('dist/src/cli/main.js', 0o755);

module.exports = { assets, clean, descriptions, program };

const { execFile } = require('node:child_process');
const { chmod, cp, rm } = require('node:fs/promises');
const { finished } = require('node:stream/promises');
const { promisify } = require('node:util');
const { dest, src } = require('gulp');

/**
 * Files beside the compiled ones: icons, the codex files that place a node in n8n's panel, the fields of outputs that the editor offers before
 * the first execution, and the scripts for Redis.
 */
const ASSETS = ['nodes', 'credentials']
  .flatMap((folder) => [`${folder}/**/*.{svg,png}`, `${folder}/**/*.node.json`])
  .concat('nodes/**/__schema__/**/*.json', 'src/**/*.{lua,css}', 'src/server/dashboard/browser.js');

// As bytes: read as text, a png is broken.
const assets = async () => {
  await finished(src(ASSETS, { base: '.', encoding: false }).pipe(dest('dist')).resume());
  // The editor asks for the outputs of the version that a node has. They are the same in both.
  const outputs = 'dist/nodes/AgentSwarm/__schema__';
  await cp(`${outputs}/v1.0.0`, `${outputs}/v2.0.0`, { recursive: true });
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

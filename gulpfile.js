const { execFile } = require('node:child_process');
const { chmod, cp, rm } = require('node:fs/promises');
const { Transform } = require('node:stream');
const { finished } = require('node:stream/promises');
const { promisify } = require('node:util');
const { dest, src } = require('gulp');
const tsx = require('tsx/cjs/api');
const ts = require('typescript');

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
  const first = `dist/${OUTPUT_SCHEMAS}/v1.0.0`;
  for (const version of VERSIONS) {
    const [major, minor = 0] = String(version).split('.');
    const target = `dist/${OUTPUT_SCHEMAS}/v${major}.${minor}.0`;
    if (target !== first) await cp(first, target, { recursive: true });
  }
};

/** Comments and JSON indentation are left out, as the compiler leaves out comments. `-- include` is a directive. */
const COMPACT = {
  '.lua': (text) => text.replace(/^[ \t]*--(?! include ).*$/gm, ''),
  '.json': (text) => JSON.stringify(JSON.parse(text)),
};

/** The compiler indents with four spaces, a seventh of the package. Template literals keep their text. */
function indentWithTabs(text) {
  const literals = [];
  const visit = (node) => {
    if (ts.isTemplateLiteralToken(node)) literals.push([node.getStart(file), node.end]);
    ts.forEachChild(node, visit);
  };
  const file = ts.createSourceFile('compiled.js', text, ts.ScriptTarget.Latest);
  visit(file);
  return text.replace(/^(?: {4})+/gm, (spaces, at) =>
    literals.some(([start, end]) => start < at && at < end)
      ? spaces
      : '\t'.repeat(spaces.length / 4),
  );
}

const compact = (changes) =>
  new Transform({
    objectMode: true,
    transform(file, _encoding, done) {
      const change = changes[file.extname];
      if (change) file.contents = Buffer.from(change(file.contents.toString()));
      done(null, file);
    },
  });

// As bytes: read as text, a png is broken.
const assets = async () => {
  const files = src(ASSETS, { base: '.', encoding: false });
  await finished(files.pipe(compact(COMPACT)).pipe(dest('dist')).resume());
  await copyOutputSchemas();
};

const indent = () => {
  const files = src('dist/**/*.js').pipe(compact({ '.js': indentWithTabs }));
  return finished(files.pipe(dest('dist')).resume());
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

/** npm does it for those who install; in a clone nothing else does. */
const program = () => chmod('dist/src/cli/main.js', 0o755);

module.exports = { assets, clean, descriptions, indent, program };

import { readFileSync } from 'node:fs';
import { join } from 'node:path';

// Read when the module is loaded: an upgrade of the package replaces its files while old code still runs.
const bundle = (paths: readonly string[]): string =>
  paths.map((path) => readFileSync(path, 'utf8')).join('\n');

/** In cascade order. */
const SHEETS = ['base', 'frame', 'controls', 'cards', 'charts', 'responsive', 'waterfall'];

export const STYLE = bundle(SHEETS.map((name) => join(__dirname, 'styles', `${name}.css`)));

export const SCRIPT = bundle([
  require.resolve('morphdom/dist/morphdom-umd.min.js'),
  join(__dirname, 'browser.js'),
]);

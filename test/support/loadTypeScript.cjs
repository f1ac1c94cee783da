const { readFileSync } = require('node:fs');
const { transformSync } = require('@swc/core');

/** Lets `node --require` run the TypeScript of this repository. A start takes half the CPU time of one with tsx. */
require.extensions['.ts'] = (module, filename) => {
  const { code } = transformSync(readFileSync(filename, 'utf8'), { filename, sourceMaps: false });
  module._compile(code, filename);
};

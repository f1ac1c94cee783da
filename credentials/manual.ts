import { readFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';

interface Manifest {
  readonly name: string;
  readonly version: string;
  readonly repository?: { readonly url: string };
}

/** The file is beside `credentials`, or beside `dist` when this is the built package. */
function readManifest(): Manifest {
  const source = join(__dirname, '..');
  const folder = basename(source) === 'dist' ? dirname(source) : source;
  return JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8')) as Manifest;
}

const N8N_HELP = 'https://docs.n8n.io/integrations/community-nodes/using-community-nodes';

/**
 * The URL of a page of the manual, in the installed version. The release workflow adds the repository to package.json.
 * Without it the link leads to n8n's help: the editor's fallback is the package's page on npm, which could belong to someone else.
 *
 * Nodes use it as `documentationUrl`. The editor appends a query to a URL from a codex file, which would break the anchor.
 */
export function manualPage(page: string, manifest = readManifest()): string {
  const { version, repository } = manifest;
  if (!repository) return N8N_HELP;
  const address = repository.url.replace(/^git\+/, '').replace(/\.git$/, '');
  return `${address}/blob/v${version}/docs/${page}`;
}

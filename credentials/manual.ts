import { readFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';

interface Manifest {
  readonly name: string;
  readonly version: string;
  readonly repository?: { readonly url: string };
}

/** Reads package.json, which is next to `credentials` in the source tree and next to `dist` in the built package. */
function readManifest(): Manifest {
  const source = join(__dirname, '..');
  const folder = basename(source) === 'dist' ? dirname(source) : source;
  return JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8')) as Manifest;
}

const N8N_HELP = 'https://docs.n8n.io/integrations/community-nodes/using-community-nodes';

/**
 * Returns the URL of a manual page for the installed version.
 *
 * The URL is built from the `repository` field, which the release workflow adds to package.json. If that field is
 * missing, this function returns n8n's help page. It must return some URL, because the editor's default is to link to
 * npm, where someone else could own this package name.
 *
 * Nodes set the URL as `documentationUrl` rather than in their metadata file (`*.node.json`). The editor appends a
 * query string to URLs from that file, which would break the anchor.
 */
export function manualPage(page: string, manifest = readManifest()): string {
  const { version, repository } = manifest;
  if (!repository) return N8N_HELP;
  const address = repository.url.replace(/^git\+/, '').replace(/\.git$/, '');
  return `${address}/blob/v${version}/docs/${page}`;
}

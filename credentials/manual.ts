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

/**
 * The address of a page of the manual, in the version that is installed. The release enters the repository into
 * package.json. Without it the link leads to n8n's own help: the page on npm could belong to someone else.
 */
export function manualPage(page: string, manifest = readManifest()): string {
  const { version, repository } = manifest;
  if (!repository) return 'https://docs.n8n.io/credentials/';
  const address = repository.url.replace(/^git\+/, '').replace(/\.git$/, '');
  return `${address}/blob/v${version}/docs/${page}`;
}

import { readFileSync } from 'node:fs';
import { join } from 'node:path';

import { n8nFolder, n8nVersion } from '../programs';

/** The n8n under test lacks a node that a workflow needs. */
export class NotAvailable extends Error {}

const NODES = 'node_modules/@n8n/n8n-nodes-langchain/dist/types/nodes.json';

let described: readonly { name: string; version: number | number[] }[] | undefined;

/**
 * The version of an AI node that comes closest to `wanted` in the n8n under test: the newest one up to it with the same
 * major version. Major versions are separate implementations, so one cannot stand in for another.
 *
 * @throws NotAvailable
 */
export function availableVersion(type: string, wanted: number): number {
  described ??= JSON.parse(readFileSync(join(n8nFolder(), NODES), 'utf8')) as typeof described;
  const major = Math.floor(wanted);
  const versions = (described ?? [])
    .flatMap(({ name, version }) => (name === type ? version : []))
    .filter((version) => version >= major && version <= wanted);
  if (versions.length > 0) return Math.max(...versions);
  throw new NotAvailable(`n8n ${n8nVersion()} has no version ${major} of ${type}`);
}

import { createHash } from 'node:crypto';
import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';

import type { IBinaryData, INodeExecutionData } from 'n8n-workflow';

import { expirePayloadsSoon } from '../engine/files';
import type { N8nHost } from '../n8n/n8n';
import type { ExecutionRecord } from '../n8n/n8nRecords';
import type { SwarmWorld } from '../n8n/swarmWorld';
import { builtIn, draft, inTurn, type NodeDraft, publish } from '../nodes/workflowNodes';
import type { Postgres } from '../servers/postgres';
import { psql } from '../servers/psql';
import { until, untilWithBackoff } from '../time/until';

/* Uploads files to a real n8n, and downloads those of its executions as the editor does. */

export interface Upload {
  readonly field: string;
  readonly name: string;
  readonly type: string;
  readonly content: Buffer;
}

export const upload = (
  name: string,
  content: Buffer | string,
  type = 'application/pdf',
  field = 'data',
): Upload => ({
  field,
  name,
  type,
  content: Buffer.from(content),
});

const hashOf = (content: Buffer) => createHash('sha256').update(content).digest('hex');

/** Returns what `filesOf` finds on an item that has exactly these files. */
export const asFound = (...files: Upload[]) =>
  Object.fromEntries(
    files.map(({ field, name, type, content }) => [field, [name, type, hashOf(content)]]),
  );

export async function download(
  { n8n }: Pick<SwarmWorld, 'n8n'>,
  { id = '' }: IBinaryData,
): Promise<Buffer> {
  const query = new URLSearchParams({ id, action: 'download' });
  const response = await fetch(`${n8n.url}/rest/binary-data?${query.toString()}`, {
    headers: { cookie: n8n.api.cookie },
  });
  if (!response.ok) throw new Error(`The editor cannot download ${id}: ${await response.text()}`);
  return Buffer.from(await response.arrayBuffer());
}

/** Returns the name, type and SHA-256 of each file, by field. */
export async function filesOf(world: Pick<SwarmWorld, 'n8n'>, binary: unknown) {
  const found: Record<string, unknown[]> = {};
  for (const [field, file] of Object.entries((binary ?? {}) as Record<string, IBinaryData>))
    found[field] = [file.fileName, file.mimeType, hashOf(await download(world, file))];
  return found;
}

export const itemsOf = (
  { data }: ExecutionRecord,
  node: string,
  output = 0,
): INodeExecutionData[] =>
  (data?.resultData.runData[node] ?? []).flatMap((run) => run.data?.main?.[output] ?? []);

/** Returns the JSON and the files of each item on a node's output. */
export async function outputWithFiles(
  world: Pick<SwarmWorld, 'n8n'>,
  execution: ExecutionRecord,
  node: string,
  output = 0,
) {
  const found = [];
  for (const { json, binary } of itemsOf(execution, node, output))
    found.push([json, await filesOf(world, binary)]);
  return found;
}

/** Makes an item of each file, sorted by field. n8n lists the files of an upload in any order. */
export const splitFiles = builtIn('Split', 'code', 2, {
  jsCode: `const { binary } = $input.first();
    return Object.keys(binary).sort().map((field) => ({ json: {}, binary: { [field]: binary[field] } }));`,
});

export function formOf(files: readonly Upload[], fields: Record<string, string> = {}): FormData {
  const form = new FormData();
  for (const [name, value] of Object.entries(fields)) form.append(name, value);
  for (const { field, name, type, content } of files)
    form.append(field, new Blob([new Uint8Array(content)], { type }), name);
  return form;
}

/** The settings of a workflow whose executions n8n deletes, with their files. */
export const UNSAVED = {
  saveDataSuccessExecution: 'none',
  saveDataErrorExecution: 'none',
  saveExecutionProgress: false,
};

/** Publishes a workflow that runs `nodes` one after the other. */
export const publishLine = ({ n8n }: SwarmWorld, name: string, nodes: NodeDraft[], settings = {}) =>
  publish(n8n, draft(name, nodes, inTurn(...nodes.map((one) => one.name)), settings));

/** Publishes a webhook that responds at once, followed by `nodes`. The last has a node on its second output, if it has one. */
export async function publishUpload(
  world: SwarmWorld,
  name: string,
  nodes: NodeDraft[],
  settings = {},
) {
  const path = `${world.keys.prefix}-${name}`;
  const parameters = { httpMethod: 'POST', path, options: {} };
  const line = [{ ...builtIn('Webhook', 'webhook', 2, parameters), webhookId: path }, ...nodes];
  const last = line.at(-1) as NodeDraft;
  const failed = last.type.endsWith('runInParallel') ? [builtIn('Failed', 'noOp', 1)] : [];
  const links = [
    ...inTurn(...line.map((one) => one.name)),
    ...failed.map(() => ({ from: last.name, to: 'Failed', output: 1 })),
  ];
  const { id } = await publish(world.n8n, draft(name, [...line, ...failed], links, settings));
  const seen = new Set<string>();
  const send = (request: RequestInit) =>
    until('The webhook is registered', async () => {
      const { status } = await fetch(`${world.n8n.url}/webhook/${path}`, {
        method: 'POST',
        ...request,
      });
      return status !== 404;
    });
  const ended = (timeoutMs?: number) =>
    untilWithBackoff(
      `The end of ${name}`,
      async () => {
        const all = await world.n8n.api.executions({ workflowId: id });
        const found = all.find((one) => one.status !== 'waiting' && !seen.has(one.id));
        if (found) seen.add(found.id);
        return found;
      },
      timeoutMs,
    );
  return {
    id,
    send,
    ended,
    /** Uploads files, and returns the finished execution. */
    run: (files: readonly Upload[], fields?: Record<string, string>) =>
      send({ body: formOf(files, fields) }).then(() => ended()),
  };
}

/** Lets the payloads of files expire that have at most `withinMs` left, and waits until n8n has deleted their folders. */
export async function passRetention({ keys }: SwarmWorld, withinMs: number): Promise<void> {
  const expired = await expirePayloadsSoon(keys, withinMs);
  await until('The expired files are deleted', async () => {
    const listed = await keys.client.hkeys(`${keys.prefix}:1:{files}:folders`);
    return !listed.some((folder) => expired.includes(folder));
  });
}

/** Counts the package's own copies in n8n's file store, or those of executions. With `postgres`, the store is its database. */
export async function countStored(
  n8n: N8nHost,
  postgres: Postgres | undefined,
  whose: 'package' | 'executions',
): Promise<number> {
  if (postgres) {
    const sql = `select count(*) from binary_data where "sourceId" ${whose === 'package' ? '' : 'not'} like 'agent-swarm-%'`;
    return Number((await psql(postgres, postgres.database, sql))[0]?.[0]);
  }
  const storage = join(n8n.folderOf('main'), '.n8n', 'storage');
  const folder = join(storage, whose === 'package' ? 'agent-swarm' : 'workflows');
  const all = existsSync(folder)
    ? readdirSync(folder, { recursive: true, withFileTypes: true })
    : [];
  return all.filter((entry) => entry.isFile() && !entry.name.endsWith('.metadata')).length;
}

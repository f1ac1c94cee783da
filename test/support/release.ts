import { execFile } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, readdirSync } from 'node:fs';
import { mkdir, mkdtemp, readFile, rename, rm } from 'node:fs/promises';
import { createRequire } from 'node:module';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';

import type { supplyModel } from '../../nodes/RateLimitedChatModel/supplyModel';
import type * as engine from '../../src';
import type { agentSwarm } from '../../src/cli/program';

const REPOSITORY = resolve(__dirname, '../..');
export const FIXTURES = join(REPOSITORY, 'test', 'fixtures');

/** Releases whose data and workflows must open, the oldest first: `npm run fixtures` adds one. */
export const RELEASES = readdirSync(FIXTURES)
  .filter((name) => /^\d/.test(name))
  .sort((one, other) => one.localeCompare(other, 'en', { numeric: true }));

/** The newest release. */
export const LAST_RELEASE = RELEASES.at(-1) ?? '';

/** Whether a version is `oldest` or newer. */
export const isSince = (oldest: string, version: string): boolean =>
  version.localeCompare(oldest, 'en', { numeric: true }) >= 0;

/** The releases from `oldest` on: those that have a feature which `oldest` introduced. */
export const releasesSince = (oldest: string): string[] =>
  RELEASES.filter((version) => isSince(oldest, version));

/** The engine as programs import it: today's, or that of a release. */
export type Engine = typeof engine;

/** The code that a process runs: today's, or that of a release. */
export interface Build {
  readonly engine: Engine;
  /** The entry point of Rate-Limited Chat Model. */
  readonly supplyModel: typeof supplyModel;
}

export interface Release extends Build {
  /** Its command line. */
  readonly agentSwarm: typeof agentSwarm;
  /** Closes the connections that the engine keeps for later use. */
  closeIdle(): Promise<void>;
  /** Loads the first of these modules that the release has. Paths are relative to its `dist/src`. */
  internal(...paths: string[]): unknown;
}

/**
 * Unpacks the package of a release, which `npm run fixtures` made, where it finds the dependencies of this repository.
 *
 * @returns the folder of its package.json
 */
export async function unpackRelease(version = LAST_RELEASE): Promise<string> {
  const file = join(FIXTURES, version, 'package.tgz');
  const hash = createHash('sha256')
    .update(await readFile(file))
    .digest('hex');
  const parent = join(REPOSITORY, 'node_modules', '.cache', 'agent-swarm-releases');
  const folder = join(parent, `${version}-${hash.slice(0, 8)}`);
  if (!existsSync(folder)) {
    await mkdir(parent, { recursive: true });
    const unpacked = await mkdtemp(join(parent, 'unpacked-'));
    await promisify(execFile)('tar', ['-xzf', file, '-C', unpacked]);
    // Several processes may do this at once. The first one wins.
    await rename(join(unpacked, 'package'), folder).catch((error: unknown) => {
      if (!existsSync(folder)) throw error;
    });
    await rm(unpacked, { recursive: true, force: true });
  }
  return folder;
}

export async function loadRelease(version = LAST_RELEASE): Promise<Release> {
  const source = join(await unpackRelease(version), 'dist', 'src');
  const load = createRequire(join(source, 'index.js'));
  const internal = (...paths: string[]): unknown => {
    const path = paths.find((candidate) => existsSync(join(source, `${candidate}.js`)));
    if (!path) throw new Error(`Release ${version} has no module ${paths.join(' or ')}`);
    return load(join(source, path));
  };
  const { closeIdlePublishers } = internal('rabbitmq/publisher') as {
    closeIdlePublishers(): Promise<void>;
  };
  const { closeIdleRedisClients } = internal('redis/client') as {
    closeIdleRedisClients(): Promise<void>;
  };
  const { agentSwarm } = internal('cli/program') as Pick<Release, 'agentSwarm'>;
  return {
    engine: internal('index') as Engine,
    // Loaded on first use: it imports n8n-workflow, which is slow, and few tests need it.
    supplyModel: (...given) =>
      (internal('../nodes/RateLimitedChatModel/supplyModel') as Build).supplyModel(...given),
    agentSwarm,
    internal,
    async closeIdle() {
      await Promise.all([closeIdlePublishers(), closeIdleRedisClients()]);
    },
  };
}

import { execFile } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, readdirSync } from 'node:fs';
import { mkdir, mkdtemp, readFile, rename, rm } from 'node:fs/promises';
import { createRequire } from 'node:module';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';

import type { recordResponder } from '../../../nodes/lib/metering/responders';
import type { supplyModel } from '../../../nodes/RateLimitedChatModel/supplyModel';
import type * as engine from '../../../src';
import type { agentSwarm } from '../../../src/cli/program';

const REPOSITORY = resolve(__dirname, '../../..');
export const FIXTURES = join(REPOSITORY, 'test', 'releases');

/**
 * The released versions whose data and workflows must remain usable, oldest first. `npm run fixtures` adds a release.
 */
export const RELEASES = readdirSync(FIXTURES)
  .filter((name) => /^\d/.test(name))
  .sort((one, other) => one.localeCompare(other, 'en', { numeric: true }));

/** The previous release. */
export const LAST_RELEASE = RELEASES.at(-1) ?? '';

/** Returns whether `version` is `oldest` or newer. */
export const isSince = (oldest: string, version: string): boolean =>
  version.localeCompare(oldest, 'en', { numeric: true }) >= 0;

/** Returns `oldest` and all later releases, for testing a feature that `oldest` introduced. */
export const releasesSince = (oldest: string): string[] =>
  RELEASES.filter((version) => isSince(oldest, version));

/** The engine's public API, from either the current source or a released package. */
export type Engine = typeof engine;

/** One version of the package's code: the current source or a release. */
export interface Build {
  readonly engine: Engine;
  /** The entry point of Rate-Limited Chat Model. */
  readonly supplyModel: typeof supplyModel;
  /** Makes a model's responses cacheable for this build. By default, that of the current source. */
  readonly recordResponder?: typeof recordResponder;
}

export interface Release extends Build {
  /** The entry point of the release's CLI. */
  readonly agentSwarm: typeof agentSwarm;
  /** Loads the first module in `paths` that exists in the release. Paths are relative to its `dist/src`. */
  internal(...paths: string[]): unknown;
}

/**
 * Unpacks a release tarball created by `npm run fixtures`. It goes under `node_modules/.cache`, so that it resolves
 * this repository's dependencies.
 *
 * @returns the root folder of the unpacked package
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
    // Several processes may unpack the same release concurrently. The first rename wins, and the others use its folder.
    await rename(join(unpacked, 'package'), folder).catch((error: unknown) => {
      if (!existsSync(folder)) throw error;
    });
    await rm(unpacked, { recursive: true, force: true });
  }
  return folder;
}

/** The functions that close the idle connections of each loaded release. */
const pools = new Set<() => Promise<void>>();

/** Closes the idle pooled connections of all loaded releases. */
export async function closeIdleReleases(): Promise<void> {
  await Promise.all([...pools].map((close) => close()));
}

export async function loadRelease(version = LAST_RELEASE): Promise<Release> {
  const source = join(await unpackRelease(version), 'dist', 'src');
  const load = createRequire(join(source, 'index.js'));
  const internal = (...paths: string[]): unknown => {
    const path = paths.find((candidate) => existsSync(join(source, `${candidate}.js`)));
    if (!path) throw new Error(`Release ${version} has no module ${paths.join(' or ')}`);
    return load(join(source, path));
  };
  const { closeIdlePublishers } = internal('base/rabbitmq/publisher', 'rabbitmq/publisher') as {
    closeIdlePublishers(): Promise<void>;
  };
  const { closeIdleRedisClients } = internal('base/redis/client', 'redis/client') as {
    closeIdleRedisClients(): Promise<void>;
  };
  pools.add(closeIdlePublishers).add(closeIdleRedisClients);
  const { agentSwarm } = internal('cli/program') as Pick<Release, 'agentSwarm'>;
  return {
    engine: internal('index') as Engine,
    // Load this module lazily, because it imports the slow n8n-workflow and few tests need it.
    supplyModel: (...given) =>
      (internal('../nodes/RateLimitedChatModel/supplyModel') as Build).supplyModel(...given),
    ...(isSince('1.3.0', version) && {
      recordResponder: (...given) =>
        (
          internal(
            '../nodes/lib/metering/responders',
            '../nodes/metering/responders',
          ) as Required<Build>
        ).recordResponder(...given),
    }),
    agentSwarm,
    internal,
  };
}

import type { IExecuteFunctions } from 'n8n-workflow';

/**
 * The version of new nodes. A workflow keeps the version with which a node was added to it, so a change of behaviour or of
 * a default needs a new version.
 */
export const CURRENT_VERSION = 3;

/** Their forms are in `nodes/legacy`. */
export const LEGACY_VERSIONS = [1, 2, 2.1];

export const VERSIONS = [...LEGACY_VERSIONS, CURRENT_VERSION];

/** Whether the behaviour of version 2 holds for this node. */
export const isVersion2 = (context: Pick<IExecuteFunctions, 'getNode'>): boolean =>
  context.getNode().typeVersion >= 2;

/** Whether the behaviour of version 3 holds for this node. */
export const isVersion3 = (context: Pick<IExecuteFunctions, 'getNode'>): boolean =>
  context.getNode().typeVersion >= 3;

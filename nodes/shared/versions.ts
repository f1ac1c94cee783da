import type { IExecuteFunctions } from 'n8n-workflow';

/**
 * Versions of each node. A workflow keeps the version with which a node was added to it, and new nodes get the last one.
 * What would change the behaviour of a workflow, a new default included, belongs into a new version.
 */
export const VERSIONS = [1, 2, 2.1, 3];

/** Whether the behaviour of version 2 holds for this node. */
export const isVersion2 = (context: Pick<IExecuteFunctions, 'getNode'>): boolean =>
  context.getNode().typeVersion >= 2;

/** Whether the behaviour of version 3 holds for this node. */
export const isVersion3 = (context: Pick<IExecuteFunctions, 'getNode'>): boolean =>
  context.getNode().typeVersion >= 3;

import type { INodeCredentialDescription, INodeProperties } from 'n8n-workflow';

import { VERSIONS } from '../../nodes/shared/versions';

/** The version that the editor gives a new node, and therefore the default of every helper that builds nodes. */
export const NEWEST_VERSION = Math.max(...VERSIONS);

/** A node version as the editor spells it when it requests an output schema: 2.1 is "2.1.0". */
export const schemaVersionOf = (version: number): string =>
  Number.isInteger(version) ? `${version}.0.0` : `${version}.0`;

/** The fields or credentials of one node version, without the condition on the version. */
export const fieldsIn = <T extends INodeProperties | INodeCredentialDescription>(
  version: number,
  all: readonly T[] = [],
): T[] =>
  all.flatMap((field) => {
    const { '@version': versions = [version], ...show } = field.displayOptions?.show ?? {};
    return versions.includes(version)
      ? [{ ...field, displayOptions: { ...field.displayOptions, show } }]
      : [];
  });

import { type INodeCredentialDescription, type INodeProperties, NodeHelpers } from 'n8n-workflow';

import { CURRENT_VERSION } from '../../../nodes/lib/forms/versions';

type Option = NonNullable<INodeProperties['options']>[number];

/** The node version that the editor uses for new nodes. All test functions that build nodes default to it. */
export const NEWEST_VERSION = CURRENT_VERSION;

/** Formats a node version as the editor does when it requests an output schema: 2.1 becomes "2.1.0". */
export const schemaVersionOf = (version: number): string =>
  Number.isInteger(version) ? `${version}.0.0` : `${version}.0`;

/**
 * Returns the fields or credentials that a node version shows, at any depth, with their `@version` display condition
 * removed.
 */
export const fieldsIn = <T extends INodeProperties | INodeCredentialDescription>(
  version: number,
  all: readonly T[] = [],
): T[] =>
  all.flatMap((field) => {
    const { '@version': versions = [version], ...show } = field.displayOptions?.show ?? {};
    if (!NodeHelpers.checkConditions(versions, [version])) return [];
    const options = (field as INodeProperties).options?.flatMap<Option>((option) => {
      if ('values' in option) return { ...option, values: fieldsIn(version, option.values) };
      return 'type' in option ? fieldsIn(version, [option]) : option;
    });
    const displayOptions = field.displayOptions && { ...field.displayOptions, show };
    return [{ ...field, displayOptions, ...(options && { options }) }];
  });

/** Like `fieldsIn`, without the main fields that a version shows only if a workflow's JSON has set them. */
export function offeredIn(version: number, all: readonly INodeProperties[]): INodeProperties[] {
  const fields = fieldsIn(version, all);
  const conditionsOf = ({ displayOptions }: INodeProperties) =>
    Object.keys(displayOptions?.show ?? {});
  const moved = fields.filter((field) => conditionsOf(field).includes(field.name));
  const isMoved = (field: INodeProperties) =>
    moved.some(
      ({ name }) =>
        conditionsOf(field).includes(name) || (field.type === 'hidden' && field.name === name),
    );
  return fields.filter((field) => !isMoved(field));
}

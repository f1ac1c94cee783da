import { type INodeType, type INodeTypeDescription, VersionedNodeType } from 'n8n-workflow';

/** A node whose versions share one implementation. The current version and the legacy versions each have their own form. */
export abstract class VersionedNode extends VersionedNodeType {
  protected constructor(
    current: INodeType,
    describeLegacy: (current: INodeTypeDescription) => INodeTypeDescription,
  ) {
    const legacy = { ...current, description: describeLegacy(current.description) };
    const byVersion = [legacy, current].flatMap((type) =>
      [type.description.version].flat().map((version) => [version, type] as const),
    );
    // A copy, because n8n's loader changes each description in place.
    super(Object.fromEntries(byVersion), { ...current.description });
  }
}

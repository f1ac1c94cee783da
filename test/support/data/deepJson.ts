import type { JsonObject } from '../../../src/base/core/json';

/** The JSON text of `levels` nested objects. `core` is the innermost value. */
export const deepText = (levels: number, core = '1'): string =>
  `${'{"a":'.repeat(levels)}${core}${'}'.repeat(levels)}`;

export const deepObject = (levels: number, core?: string): JsonObject =>
  JSON.parse(deepText(levels, core)) as JsonObject;

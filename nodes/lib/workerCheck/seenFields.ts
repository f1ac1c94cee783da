import type { INodeExecutionData } from 'n8n-workflow';

import { fieldsIn } from '../../../src/internal';
import { FILES_FIELD } from '../files/jsonFiles';

/** The keys whose own fields tell the shapes of items apart. */
const WRAPPERS = ['data', 'result', 'swarm'];
/** Bounds the memory of a trigger whose tasks use values as keys. */
const MAX_FIELDS = 5000;

/** Collects the field names of the items that it is given, without their values. */
export class SeenFields {
  private readonly paths = new Set<string>();

  /** @param isComplete whether the added items are all that there will be, as in a sender's test */
  constructor(
    items: readonly unknown[] = [],
    readonly isComplete = false,
  ) {
    for (const item of items) this.add(item);
  }

  add(item: unknown): void {
    if (this.paths.size >= MAX_FIELDS) return;
    const fields = fieldsIn(item);
    this.paths.add('');
    for (const name in fields) {
      this.paths.add(keyOf([name]));
      if (!WRAPPERS.includes(name)) continue;
      for (const [inner, value] of Object.entries(fieldsIn(fields[name])))
        if (name !== 'swarm' || value != null) this.paths.add(keyOf([name, inner]));
    }
  }

  /** The number of field paths seen so far. It never shrinks, so an unchanged size means that no field is new. */
  get size(): number {
    return this.paths.size;
  }

  /** Whether any item has had a field, or a field of one of `WRAPPERS`. The empty path stands for the item itself. */
  has(...path: readonly string[]): boolean {
    return this.paths.has(keyOf(path)) || (path.length > 0 && this.paths.size >= MAX_FIELDS);
  }
}

const keyOf = (path: readonly string[]): string => path.map((name) => `\0${name}`).join('');

/** Returns the JSON that a worker may see of an item, which has its files too in n8n's combined binary mode. */
export const fieldsOfItem = ({ json, binary }: INodeExecutionData): object =>
  binary ? { ...json, [FILES_FIELD]: {} } : json;

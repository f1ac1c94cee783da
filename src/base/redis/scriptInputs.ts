import type { EntryFields, List, Packed, Scalar, ScriptArgument, Shape } from './scriptTypes';

/*
 * Redis passes a script two arrays, KEYS and ARGV. This module converts named values to such an array, and generates
 * the Lua code that gives them their names again.
 *
 * The single values come first, in the order of their declaration, and then the lists. Each list but the last starts
 * with its number of entries.
 */

type Values = Readonly<Record<string, unknown>>;

/** The layout of a script's keys or of its arguments. */
export class ScriptInputs {
  private readonly scalars: [string, Scalar<unknown>][] = [];
  private readonly lists: [string, List | Packed][] = [];

  constructor(
    private readonly array: 'KEYS' | 'ARGV',
    shape: Shape,
  ) {
    for (const [name, type] of Object.entries(shape)) {
      if (type.kind === 'scalar') this.scalars.push([name, type]);
      else this.lists.push([name, type]);
    }
    // Redis would treat a list's length as a key, which could belong to another Cluster slot.
    if (array === 'KEYS' && this.lists.length > 1) throw new Error('Only one key can be a list');
    if (this.lists.slice(0, -1).some(([, { kind }]) => kind === 'packed')) {
      throw new Error('Packed arguments must come last');
    }
  }

  /** Converts named values to the array that Redis receives. */
  send(values: Values): ScriptArgument[] {
    const sent = this.scalars.map(([name, type]) => type.send(values[name]));
    this.lists.forEach(([name, type], index) => {
      const entries = values[name] as readonly unknown[];
      if (index < this.lists.length - 1) sent.push(entries.length);
      if (type.kind === 'packed') {
        for (const entry of entries) sent.push(entry as ScriptArgument);
      } else if (isScalar(type.entry)) {
        for (const entry of entries) sent.push(type.entry.send(entry));
      } else {
        const fields = Object.entries(type.entry);
        for (const entry of entries as readonly Values[]) {
          for (const [field, fieldType] of fields) sent.push(fieldType.send(entry[field]));
        }
      }
    });
    return sent;
  }

  /** Returns one line of Lua, which reads the array into a local table with the given name. */
  prelude(table: string): string {
    const { array, scalars, lists } = this;
    const fields = scalars.map(([name, type], at) => field(name, type.read(`${array}[${at + 1}]`)));
    const declaration = `local ${table} = {${fields.join(', ')}}`;
    if (lists.length === 0) return declaration;
    const steps = lists.map(([name, type], index) => {
      if (type.kind === 'packed') return `${table}['${name}'] = at`;
      const { width, value } = entryReader(array, type.entry);
      const bounds =
        index === lists.length - 1
          ? `last = #${array}`
          : `at, last = at + 1, at + ${array}[at] * ${width}`;
      const loop = `for i = at, last, ${width} do list[#list + 1] = ${value} end`;
      return `list = {} ${bounds} ${loop} ${table}['${name}'], at = list, last + 1`;
    });
    return `${declaration} do local at, last, list = ${scalars.length + 1} ${steps.join(' ')} end`;
  }
}

const isScalar = (entry: Scalar<unknown> | EntryFields): entry is Scalar<unknown> =>
  entry.kind === 'scalar';

/** Quotes the name, because it may be a Lua keyword. */
const field = (name: string, value: string): string => `['${name}'] = ${value}`;

/** Returns the Lua expression for the list entry that starts at index `i`, and the number of values in an entry. */
function entryReader(array: string, entry: List['entry']): { width: number; value: string } {
  if (isScalar(entry)) return { width: 1, value: entry.read(`${array}[i]`) };
  const fields = Object.entries(entry).map(([name, type], at) =>
    field(name, type.read(`${array}[i + ${at}]`)),
  );
  return { width: fields.length, value: `{${fields.join(', ')}}` };
}

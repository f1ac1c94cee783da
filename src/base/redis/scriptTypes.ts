/** A key or argument of a script, as Redis receives it. */
export type ScriptArgument = string | number | Buffer;

/** The type of one key or argument: how TypeScript sends the value, and how Lua reads it. */
export interface Scalar<Value> {
  readonly kind: 'scalar';
  send(value: Value): ScriptArgument;
  /** Returns a Lua expression for the value, given an expression for the received string. */
  read(received: string): string;
}

/** The fields of each entry in a list of records. */
export type EntryFields = Readonly<Record<string, Scalar<unknown>>>;

/** A list of any length. */
export interface List<Entry extends Scalar<unknown> | EntryFields = Scalar<unknown> | EntryFields> {
  readonly kind: 'list';
  readonly entry: Entry;
}

/** The remaining arguments, which the script reads from `ARGV` itself. */
export interface Packed {
  readonly kind: 'packed';
}

/** The keys or the arguments of a script, by name. */
export type Shape = Readonly<Record<string, Scalar<unknown> | List | Packed>>;

type ValueOf<Type> =
  Type extends Scalar<infer Value>
    ? Value
    : Type extends List<infer Entry>
      ? readonly ValueOf<Entry>[]
      : Type extends Packed
        ? readonly ScriptArgument[]
        : ValuesOf<Type>;

type OptionalNames<Types> = {
  [Name in keyof Types]: undefined extends ValueOf<Types[Name]> ? Name : never;
}[keyof Types];

/** The object that a caller passes for a `Shape`. */
export type ValuesOf<Types> = {
  readonly [Name in Exclude<keyof Types, OptionalNames<Types>>]: ValueOf<Types[Name]>;
} & { readonly [Name in OptionalNames<Types>]?: ValueOf<Types[Name]> };

/** Gives the reply of a script its type. */
export type ReplyType<Reply> = (received: unknown) => Reply;

const scalar = <Value>(
  send: Scalar<Value>['send'],
  read: Scalar<Value>['read'] = (received) => received,
): Scalar<Value> => ({ kind: 'scalar', send, read });

const unchanged = <Value>(value: Value): Value => value;

/** Replaces unpaired surrogates, such as half an emoji in a node's name, because cjson rejects them. */
const wellFormed = (_key: string, value: unknown): unknown =>
  typeof value === 'string' ? value.replace(/\p{Surrogate}/gu, '�') : value;

/** The types of a script's keys, arguments and reply. */
export const lua = {
  key: scalar<string>(unchanged),
  text: scalar<string>(unchanged),
  bytes: scalar<string | Buffer>(unchanged),
  /** One of several strings. */
  choice: <Value extends string>(): Scalar<Value> => scalar<Value>(unchanged),
  /** A number that the script calculates with. Format it with `int` before storing it. */
  number: scalar<number>(unchanged, (received) => `tonumber(${received})`),
  /**
   * A number that stays a string in Lua, for a script that stores it or compares it with a stored field. Lua would
   * format a large number, such as a fencing token, with an exponent.
   */
  numeral: scalar<number>(unchanged),
  flag: scalar<boolean>(
    (value) => (value ? 1 : 0),
    (received) => `${received} == '1'`,
  ),
  /** A value that Lua receives as a table. A `null` in it becomes `cjson.null`, not nil. */
  json: <Value>(): Scalar<Value> =>
    scalar<Value>(
      (value) => JSON.stringify(value, wellFormed),
      (received) => `cjson.decode(${received})`,
    ),
  /** An argument that is nil in Lua if it is undefined, an empty string or `false`. */
  optional: <Value>(type: Scalar<Value>): Scalar<Value | undefined> =>
    scalar<Value | undefined>(
      (value) => (value === undefined ? '' : type.send(value)),
      (received) => `${received} ~= '' and (${type.read(received)}) or nil`,
    ),
  /** A list of values, or of records with the given fields. The keys of a script can include only one list. */
  list: <Entry extends Scalar<unknown> | EntryFields>(entry: Entry): List<Entry> => ({
    kind: 'list',
    entry,
  }),
  /**
   * For a script on the path of every task, which cannot afford a Lua table per task. In Lua, the value is the index in
   * `ARGV` of the first packed argument. Declare it last.
   */
  packed: { kind: 'packed' } as Packed,
  /** Declares the type of the reply. Redis converts Lua's numbers to integers, and `false` to `null`. */
  reply: <Reply>(): ReplyType<Reply> => unchanged as ReplyType<Reply>,
};

import type { RedisClient } from './client';

/** A hash as Redis returns it. */
export type Stored = Readonly<Record<string, string | undefined>>;

/** A property of a record: the hash fields that it is stored in, and how to decode them. */
export interface RecordField<T> {
  readonly names: readonly string[];
  decode(stored: Stored): T;
}

export const text = (name: string): RecordField<string | undefined> => ({
  names: [name],
  decode: (stored) => stored[name],
});

export const number = (name: string): RecordField<number | undefined> => ({
  names: [name],
  decode: (stored) => (stored[name] === undefined ? undefined : Number(stored[name])),
});

/** A numeric field that defaults to 0. */
export const counter = (name: string): RecordField<number> => ({
  names: [name],
  decode: (stored) => Number(stored[name] ?? 0),
});

/** A boolean field, stored as 1 for true, and absent or 0 for false. */
export const flag = (name: string): RecordField<boolean> => ({
  names: [name],
  decode: (stored) => stored[name] === '1',
});

export const json = <T>(name: string): RecordField<T | undefined> => ({
  names: [name],
  decode: (stored) => (stored[name] ? (JSON.parse(stored[name]) as T) : undefined),
});

type Fields<All> = Readonly<Record<keyof All, RecordField<unknown>>>;

/** The properties `F` of a record, decoded. */
export type RecordOf<All extends Fields<All>, F extends keyof All> = {
  readonly [K in keyof Pick<All, F>]: ReturnType<All[K]['decode']>;
};

/** The values of some hash fields, as HMGET returns them. */
export type HashValues = readonly (string | null)[];

/** Reads a kind of Redis hash as a record with typed properties. */
export class HashRecord<All extends Fields<All>> {
  readonly properties: readonly (keyof All)[];

  constructor(private readonly fields: All) {
    this.properties = Object.keys(fields) as (keyof All)[];
  }

  /** Returns the names of the hash fields in which these properties are stored. */
  namesOf(properties: readonly (keyof All)[]): string[] {
    return properties.flatMap((property) => this.fields[property].names);
  }

  decode<F extends keyof All>(stored: Stored, properties: readonly F[]): RecordOf<All, F> {
    const entries = properties.map((property) => [property, this.fields[property].decode(stored)]);
    return Object.fromEntries(entries) as RecordOf<All, F>;
  }

  /** Decodes the values of the hash fields `namesOf(properties)`. */
  decodeValues<F extends keyof All>(
    values: HashValues,
    properties: readonly F[],
  ): RecordOf<All, F> {
    const entries = this.namesOf(properties).map((name, at) => [name, values[at] ?? undefined]);
    return this.decode(Object.fromEntries(entries) as Stored, properties);
  }

  async read<F extends keyof All>(
    redis: RedisClient,
    key: string,
    properties: readonly F[],
  ): Promise<RecordOf<All, F>> {
    const values = await redis.ask((client) => client.hmget(key, ...this.namesOf(properties)));
    return this.decodeValues(values, properties);
  }
}

import type { AnySchema, ErrorObject, SchemaValidateFunction, ValidateFunction } from 'ajv';
import Ajv from 'ajv/dist/2020';
import draft7 from 'ajv/dist/refs/json-schema-draft-07.json';
import { canonicalize } from 'json-canonicalize';

import type { Json } from '../core/json';
import { getOrInsert } from '../core/maps';
import { describeData, describeSchema, mostSpecific } from './describe';
import { ALL_FORMATS, BASIC_FORMATS } from './formats';
import { MEMOIZED_REF, type NormalizedSchema, ROOT } from './normalize';
import { compilePattern } from './patterns';

/** One instance is shared, because compiling the meta-schema takes longer than compiling a typical schema. */
const metaValidator = new Ajv({ strict: false, logger: false, validateFormats: false });

/** Validates data with Ajv. Never changes the data. */
export class Validator {
  private readonly ajv: Ajv;
  /**
   * Caches validation results. The outer key is the name of a schema definition, and the inner key is the validated
   * object. The value is the error, or null if the object is valid.
   */
  private readonly memo = new Map<string, Map<unknown, ErrorObject | null>>();

  /** @throws SchemaError when a keyword has a wrong value */
  constructor({ definitions, tracksEvaluated }: NormalizedSchema, checksAllFormats: boolean) {
    this.ajv = new Ajv({
      strict: false,
      logger: false,
      validateSchema: false,
      // Without this option, inherited properties such as "constructor" and "toString" count as fields.
      ownProperties: true,
      formats: checksAllFormats ? ALL_FORMATS : BASIC_FORMATS,
      code: { regExp: Object.assign((text: string) => compilePattern(text), { code: 'RegExp' }) },
    });
    // Ajv's constructor always enables tracking of evaluated fields. Enable it only when needed, because it is slow and
    // has bugs: see `avoidAjvDefects`.
    this.ajv.opts.unevaluated = tracksEvaluated;
    this.ajv.addMetaSchema(draft7, undefined, false);
    this.addKeywords();
    for (const [name, { schema, path }] of definitions) {
      if (!metaValidator.validateSchema(schema as AnySchema)) {
        throw describeSchema(metaValidator.errors ?? [], schema, path);
      }
      this.ajv.addSchema(schema as AnySchema, name);
    }
    for (const name of definitions.keys()) this.ajv.getSchema(name);
  }

  /** Returns the validation error message, or undefined if the data is valid. */
  problemOf(data: Json): string | undefined {
    const validate = this.ajv.getSchema(ROOT) as ValidateFunction;
    return this.memoizing(() =>
      validate(data) ? undefined : describeData(validate.errors ?? [], data),
    );
  }

  /** Calls `use` with a function that tests a value against a subschema. Results are memoised until `use` returns. */
  withSubschemas<T>(use: (fits: (subschema: Json, value: Json) => boolean) => T): T {
    return this.memoizing(() =>
      use((subschema, value) => this.ajv.compile(subschema as AnySchema)(value) === true),
    );
  }

  private memoizing<T>(run: () => T): T {
    try {
      return run();
    } finally {
      this.memo.clear();
    }
  }

  private addKeywords(): void {
    // Without memoisation, a recursive schema with alternatives takes time exponential in the depth of the data.
    const followReference: SchemaValidateFunction = (name: string, data: Json, _parent, place) => {
      const known = getOrInsert(this.memo, name, () => new Map());
      let error = known.get(data);
      if (error === undefined) {
        const validate = this.ajv.getSchema(name) as ValidateFunction;
        error = validate(data, place) ? null : mostSpecific(validate.errors ?? []);
        if (typeof data === 'object' && data !== null) known.set(data, error);
      }
      followReference.errors = error ? [error] : [];
      return error === null;
    };
    this.ajv
      .addKeyword({ keyword: MEMOIZED_REF, validate: followReference })
      // Ajv's `uniqueItems` is quadratic, and takes minutes for a 1 MiB array.
      .removeKeyword('uniqueItems')
      .addKeyword({
        keyword: 'uniqueItems',
        type: 'array',
        validate: (isSet: boolean, items: Json[]) =>
          !isSet || new Set(items.map((item) => canonicalize(item))).size === items.length,
        errors: false,
        error: { message: 'must not have duplicate items' },
      })
      // Ajv's `multipleOf` uses floating-point division, by which 19.99 is not a multiple of 0.01.
      .removeKeyword('multipleOf')
      .addKeyword({
        keyword: 'multipleOf',
        type: 'number',
        validate: (divisor: number, value: number) => isMultiple(value, divisor),
        errors: false,
        error: { message: ({ schema }) => `must be multiple of ${String(schema)}` },
      });
  }
}

/** Tests divisibility with exact decimal arithmetic. */
function isMultiple(value: number, divisor: number): boolean {
  const [dividend, by] = [toDecimal(value), toDecimal(divisor)];
  const smallest = Math.min(dividend.exponent, by.exponent);
  const scaled = ({ digits, exponent }: Decimal) => digits * 10n ** BigInt(exponent - smallest);
  return scaled(dividend) % scaled(by) === 0n;
}

interface Decimal {
  readonly digits: bigint;
  readonly exponent: number;
}

function toDecimal(number: number): Decimal {
  const [mantissa = '', exponent] = number.toExponential().split('e');
  const [whole = '', fraction = ''] = mantissa.split('.');
  return { digits: BigInt(whole + fraction), exponent: Number(exponent) - fraction.length };
}

import type { default as AjvClass, Options, ValidateFunction } from 'ajv';
import { canonicalize } from 'json-canonicalize';
import type { RE2JS as RE2JSClass } from 're2js';
import { z } from 'zod/v4';

import { messageOf } from '../core/errors';
import { isObject, type Json, type JsonObject } from '../core/json';

/** What the `data` of a task must be like. */
export const dataSchema = z
  .object({
    /** A JSON Schema, draft 7 or 2020-12. References to other documents are not loaded. */
    schema: z.custom<JsonObject>(isObject, 'is not a JSON object'),
    /** Fills in defaults, converts types and removes unknown fields before the check. */
    clean: z.boolean().default(false),
  })
  .check(({ value, issues }) => {
    try {
      validatorOf(value);
    } catch (error) {
      const problem = messageOf(error).replace(/^schema is invalid: /, '');
      issues.push({ code: 'custom', message: `is not valid: ${problem}`, input: value });
    }
  });

export type DataSchema = z.output<typeof dataSchema>;

export type CheckDataResult =
  | { readonly kind: 'valid'; readonly data: JsonObject }
  /** `problem` begins with the path of the field, such as `"address.city" is missing`. */
  | { readonly kind: 'invalid'; readonly problem: string };

/** Never changes `given`: n8n uses the same object in other nodes. */
export function checkData(given: unknown, settings: DataSchema): CheckDataResult {
  // As JSON, because that is what is sent: a date is a text there.
  const data = JSON.parse(JSON.stringify(given ?? {})) as JsonObject;
  const validate = validatorOf(settings);
  return validate(data)
    ? { kind: 'valid', data }
    : { kind: 'invalid', problem: describe(validate.errors?.[0]) };
}

function describe(error: NonNullable<ValidateFunction['errors']>[number] | undefined): string {
  const { instancePath = '', keyword, params = {}, message = 'does not fit' } = error ?? {};
  const { missingProperty, additionalProperty, allowedValues } = params as Record<string, unknown>;
  const last = missingProperty ?? additionalProperty;
  const names = instancePath.split('/').slice(1);
  const path = [...names, ...(typeof last === 'string' ? [last] : [])].join('.');
  const problems: Record<string, string> = {
    required: 'is missing',
    additionalProperties: 'is not in the schema',
    enum: `must be one of ${JSON.stringify(allowedValues)?.slice(0, 200)}`,
  };
  return `${path && `"${path}" `}${problems[keyword ?? ''] ?? message}`;
}

/** Compiled schemas, the least recently used first. */
const validators = new Map<string, ValidateFunction>();
const MAX_VALIDATORS = 50;

/** @throws Error when the schema is not valid, refers to another document, or has a pattern that cannot be bounded */
function validatorOf({ schema, clean }: DataSchema): ValidateFunction {
  const key = JSON.stringify([clean, schema]);
  const validator = validators.get(key) ?? compile(schema, clean);
  validators.delete(key);
  validators.set(key, validator);
  const [oldest] = validators.keys();
  if (validators.size > MAX_VALIDATORS && oldest !== undefined) validators.delete(oldest);
  return validator;
}

function compile(schema: JsonObject, clean: boolean): ValidateFunction {
  const { $schema: draft, $async: _async, ...rules } = schema;
  const is2020 = typeof draft === 'string' && /2019-09|2020-12/.test(draft);
  // Loaded with the first schema: most processes have none, and it takes a tenth of a second.
  /* eslint-disable @typescript-eslint/no-require-imports */
  const { RE2JS } = require('re2js') as { RE2JS: typeof RE2JSClass };
  const { default: Ajv } = (is2020 ? require('ajv/dist/2020') : require('ajv')) as {
    default: typeof AjvClass;
  };
  /* eslint-enable @typescript-eslint/no-require-imports */
  // Takes linear time, whatever the pattern. One that JavaScript tries for hours would stop all of n8n.
  const regExp = (pattern: string) => {
    const compiled = RE2JS.compile(RE2JS.translateRegExp(pattern));
    return { test: (text: string) => compiled.matcher(text).find() };
  };
  const options: Options = {
    strict: false,
    logger: false,
    formats: FORMATS,
    useDefaults: clean,
    coerceTypes: clean,
    removeAdditional: clean,
    code: { regExp: Object.assign(regExp, { code: 'RegExp' }) },
  };
  const ajv = new Ajv(options).removeKeyword('uniqueItems').addKeyword({
    keyword: 'uniqueItems',
    type: 'array',
    // Ajv compares each item with each other one: minutes for a list of 1 MiB.
    validate: (isSet: boolean, items: Json[]) =>
      !isSet || new Set(items.map((item) => canonicalize(item))).size === items.length,
    error: { message: 'must not have equal items' },
  });
  return ajv.compile(clean ? (closed(rules) as JsonObject) : rules);
}

const fits = (type: z.ZodType) => (text: string) => type.safeParse(text).success;

/** Other formats are not checked. */
const FORMATS = {
  'date-time': fits(z.iso.datetime({ offset: true })),
  date: fits(z.iso.date()),
  email: fits(z.email()),
  uri: (text: string) => URL.canParse(text),
  uuid: fits(z.uuid()),
};

const COMBINING = ['allOf', 'anyOf', 'oneOf', 'if', '$ref', 'unevaluatedProperties'];

/**
 * Forbids fields that the schema does not name, so that they are removed. Not where schemas are combined: each of them
 * knows only a part of the fields.
 */
function closed(schema: Json): Json {
  if (!isObject(schema) || COMBINING.some((keyword) => keyword in schema)) return schema;
  const { properties, items, additionalProperties = false } = schema;
  return {
    ...schema,
    ...(isObject(properties) && {
      additionalProperties,
      properties: Object.fromEntries(
        Object.entries(properties).map(([name, value]) => [name, closed(value)]),
      ),
    }),
    ...(isObject(items) && { items: closed(items) }),
  };
}

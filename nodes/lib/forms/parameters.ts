import type {
  IDataObject,
  IExecuteFunctions,
  INodeExecutionData,
  INodeParameters,
} from 'n8n-workflow';

import {
  checkDepth,
  DAY_MS,
  durationReader,
  HOUR_MS,
  messageOf,
  MINUTE_MS,
  ownValueAt,
  parseJson,
  readFlag,
  readKibibytes,
  readNumber,
  readPercentage,
  ValidationError,
} from '../../../src/internal';
import { hintOnce } from './hints';
import { behaviourOf } from './versions';

/** Matches a Markdown code block, in which LLMs often wrap JSON. */
const FENCED = /^\s*```\w*\s([^]*)```\s*$/;

export const KIB = 1024;

/** Number parsers, keyed by the unit in parentheses at the end of a field's label. */
const UNIT_READERS: Readonly<Record<string, typeof readNumber>> = {
  Ms: durationReader(1),
  Seconds: durationReader(1000),
  Minutes: durationReader(MINUTE_MS),
  Hours: durationReader(HOUR_MS),
  Days: durationReader(DAY_MS),
  KiB: readKibibytes,
  Percent: readPercentage,
};

/**
 * Parses a number field, converting to the unit in its label. For example, `2h` in "Delay (Minutes)" is 120.
 *
 * @throws ValidationError if the value is neither blank nor a number
 */
export function readNumberField(value: unknown, label: string): number | undefined {
  const unit = label.slice(label.lastIndexOf('(') + 1, -1);
  return (UNIT_READERS[unit] ?? readNumber)(value, label);
}

/**
 * Parses a Boolean field during an execution.
 *
 * @throws ValidationError for an unrecognised value, if the node `rejectsInvalidBooleans`
 */
export function readFlagField(
  context: Pick<IExecuteFunctions, 'getNode'> &
    Partial<Pick<IExecuteFunctions, 'addExecutionHints'>>,
  value: unknown,
  label: string,
): boolean {
  try {
    return readFlag(value, label) ?? false;
  } catch (error) {
    if (behaviourOf(context.getNode()).rejectsInvalidBooleans) throw error;
    hintOnce(context, `${messageOf(error)}. It is treated as off.`, 'warning');
    return false;
  }
}

/**
 * Converts a form value to the engine's unit by multiplying it by `factor`. Returns undefined if the option is not set.
 */
export function toMs(value: number | undefined, factor: number): number | undefined {
  return value === undefined ? undefined : Math.round(value * factor);
}

/**
 * Converts a duration field to ms and checks its range.
 *
 * @param unitMs the field's unit, in ms
 * @throws ValidationError unless the duration is between 0 and `maxMs`
 */
export function toTime(label: string, amount: number, unitMs: number, maxMs: number): number {
  const ms = Math.round(amount * unitMs);
  if (ms >= 0 && ms <= maxMs) return ms;
  const range = `from 0 to ${maxMs / unitMs}`;
  throw new ValidationError(label, `is not a number ${range}`, `Enter a number ${range}.`);
}

/** Converts a percentage to a fraction. Returns undefined if the option is not set. */
export function toFraction(percent: unknown): number | undefined {
  return percent === undefined ? undefined : Number(percent) / 100;
}

/** Whether a stored parameter contains an expression. */
export function hasExpression(raw: unknown): boolean {
  if (typeof raw === 'string') return raw.startsWith('=');
  if (typeof raw !== 'object' || raw === null) return false;
  return Object.values(raw).some(hasExpression);
}

/** Matches expressions that read execution data, such as `{{ $json.data.text }}` or `{{ JSON.stringify($json) }}`. */
const READS_DATA =
  /\{\{[^{}]*\$(?:(?:json|binary|input|node|now|today|vars|workflow|execution)\b|\()[^{}]*(?:\}\})?/g;

/** Returns the expressions in a parameter that n8n will not evaluate, because the field is in Fixed mode. */
export const expressionsInFixed = (raw: unknown): readonly string[] =>
  typeof raw === 'string' && !hasExpression(raw) ? (raw.match(READS_DATA) ?? []) : [];

/** Evaluates a simple expression against an item's JSON. Returns undefined if n8n's expression engine is needed. */
export type ShortCut = (json: IDataObject) => unknown;

const SEGMENT = String.raw`\.[A-Za-z_$][\w$]*|\[\s*"[^"\\]*"\s*\]|\[\s*'[^'\\]*'\s*\]`;
const HOLE = new RegExp(String.raw`\{\{\s*\$json((?:${SEGMENT})*)\s*\}\}`, 'g');
const NAME = /\.([A-Za-z_$][\w$]*)|\[\s*"([^"\\]*)"\s*\]|\[\s*'([^'\\]*)'\s*\]/g;

type Path = readonly string[];

/**
 * Compiles a fast path for expressions that only read fields of the item, such as `={{ $json.document.id }}` or
 * `=pg:documents/{{ $json.id }}`. Most expressions are of this kind, and n8n's expression engine takes half a
 * millisecond for each (measured with n8n 2.40 on Node 24). For 10,000 items, that is ten times as long as dispatching
 * them.
 *
 * @returns undefined for all other expressions
 */
export function shortCut(raw: unknown): ShortCut | undefined {
  if (typeof raw !== 'string' || !raw.startsWith('=') || raw.includes('\\')) return undefined;
  const text = raw.slice(1);
  const paths = [...text.matchAll(HOLE)].map(([, path = '']) => pathOf(path));
  // `split` interleaves the literal text with the paths that `HOLE` captures, so keep only the even indexes.
  const literals = text.split(HOLE).filter((_, at) => at % 2 === 0);
  const [only] = paths;
  // Any remaining braces belong to a more complex expression, which n8n must evaluate.
  if (!only || literals.some((literal) => /\{\{|\}\}/.test(literal))) return undefined;
  if (paths.length === 1 && literals.every((literal) => literal === '')) {
    return (json) => atPath(json, only);
  }
  return (json) => filled(literals, paths, json);
}

function pathOf(path: string): Path {
  return [...path.matchAll(NAME)].map(([, a, b, c]) => a ?? b ?? c ?? '');
}

function filled(literals: readonly string[], paths: readonly Path[], json: IDataObject): unknown {
  let text = literals[0] ?? '';
  for (const [index, path] of paths.entries()) {
    const value = atPath(json, path);
    // Leave other types to n8n, which has its own way of formatting them, such as `[Object: ...]`.
    if (typeof value !== 'string' && typeof value !== 'number') return undefined;
    text += String(value) + (literals[index + 1] ?? '');
  }
  return text;
}

/**
 * Returns the value at `path`, following only own properties. Returns undefined wherever n8n might resolve the path
 * differently: for inherited properties, extension methods and missing fields.
 */
export function atPath(json: object, path: Path): unknown {
  const at = ownValueAt(json, path);
  return typeof at === 'function' ? undefined : at;
}

/** The subset of n8n's node context that is needed to read parameters. */
export type ParameterContext = Pick<
  IExecuteFunctions,
  'getNode' | 'getNodeParameter' | 'getInputData' | 'isToolExecution'
>;

type Filled = string | number | boolean | bigint | object;

/** Reads one field for one item. */
export type Read<T> = (index: number) => T;

/**
 * Creates typed readers for a node's parameters. Each method takes a parameter path, such as `options.tenant`, and the
 * field's label for error messages.
 *
 * A field without an expression is read once rather than per item, because `getNodeParameter` is slow.
 *
 * An option is missing unless the user has added it to the node. A field that is missing, empty or null is read as
 * undefined, so that the engine's default applies.
 */
export class Parameters {
  private readonly given: INodeParameters;
  private readonly items: INodeExecutionData[];

  constructor(private readonly context: ParameterContext) {
    this.given = context.getNode().parameters;
    // Disable the expression fast path in a tool, where `$json` is the agent's input item rather than the tool's.
    this.items = context.isToolExecution?.() ? [] : context.getInputData();
  }

  /**
   * Reads a string. Dates returned by expressions are converted to ISO 8601.
   *
   * @throws ValidationError if the value is an array or any other object
   */
  text(path: string, label: string): Read<string | undefined> {
    return this.field(path, label, (value) => {
      if (typeof value !== 'object') return String(value) || undefined;
      if (value instanceof Date)
        return Number.isNaN(value.getTime()) ? String(value) : value.toISOString();
      const { toISO } = value as { toISO?: unknown };
      if (typeof toISO === 'function') return String(toISO.call(value) ?? 'Invalid DateTime');
      throw new ValidationError(
        label,
        'is an object or a list, not text',
        'Use one of its fields.',
      );
    });
  }

  /**
   * Reads the trimmed value of a resource locator. Also accepts a plain string, which hand-written workflows may
   * contain.
   */
  locator(path: string, label: string): Read<string | undefined> {
    const isText = typeof atPath(this.given, path.split('.')) === 'string';
    const read = this.text(isText ? path : `${path}.value`, label);
    return (index) => read(index)?.trim() || undefined;
  }

  /** Reads a number in the unit given in its label (see `readNumberField`). */
  number(path: string, label: string): Read<number | undefined> {
    return this.field(path, label, (value) => readNumberField(value, label));
  }

  /** Reads a Boolean, defaulting to false (see `readFlagField`). */
  flag(path: string, label: string): Read<boolean> {
    const read = this.field(path, label, (value) => readFlagField(this.context, value, label));
    return (index) => read(index) ?? false;
  }

  /**
   * Reads a JSON field, which holds either a JSON string or an object returned by an expression.
   *
   * @throws ValidationError if the string is not valid JSON, or the value is nested too deeply
   */
  json(path: string, label: string): Read<unknown> {
    const parse = (value: Filled): unknown => {
      if (typeof value !== 'string') return value;
      if (value.trim() === '') return undefined;
      const text = FENCED.exec(value)?.[1] ?? value;
      try {
        // Use `JSON.parse` for schemas, so that large numeric bounds stay numbers. `parseJson` turns unsafe integers
        // into strings.
        return path.endsWith('Schema') ? (JSON.parse(text) as unknown) : parseJson(text);
      } catch (error) {
        throw new ValidationError(
          label,
          `is not JSON: ${messageOf(error)}`,
          value.includes('{{')
            ? 'Switch the field from Fixed to Expression, so that n8n evaluates {{ }}.'
            : 'Correct the JSON. An expression may return the object itself, as in {{ $json.document }}.',
        );
      }
    };
    return this.field(path, label, (value) => checkDepth(label, parse(value)));
  }

  /** Reads a value without converting it. */
  value(path: string, label: string): Read<unknown> {
    return this.field(path, label, (value) => value);
  }

  private field<T>(
    path: string,
    label: string,
    convert: (value: Filled) => T | undefined,
  ): Read<T | undefined> {
    const raw = atPath(this.given, path.split('.'));
    if (raw === undefined) return () => undefined;
    const converted = (value: unknown) =>
      value === undefined || value === null ? undefined : convert(value);
    const evaluate = (index: number): unknown => this.context.getNodeParameter(path, index);
    if (!hasExpression(raw)) {
      const { rejectsFixedExpressions } = behaviourOf(this.context.getNode());
      const [expression] = rejectsFixedExpressions ? expressionsInFixed(raw) : [];
      return once(() => {
        if (expression !== undefined) throw notEvaluated(label, expression);
        return converted(evaluate(0));
      });
    }
    const short = shortCut(raw);
    return (index) => {
      const json = this.items[index]?.json;
      const value = (short && json ? short(json) : undefined) ?? evaluate(index);
      // Reject an expression that returns undefined, such as a misspelt `$json` field. Otherwise all items could
      // produce identical tasks, and all but one would be dropped as duplicates.
      if (value === undefined) throw returnedNothing(label);
      return converted(value);
    };
  }
}

/**
 * Returns a reader that calls `read` only once, and then returns the same value, or throws the same error, for every
 * item.
 */
function once<T>(read: () => T): Read<T> {
  let known: { value: T } | { error: unknown } | undefined;
  return () => {
    if (!known) {
      try {
        known = { value: read() };
      } catch (error) {
        known = { error };
      }
    }
    if ('error' in known) throw known.error;
    return known.value;
  };
}

/**
 * Builds the error for `{{ }}` syntax in a field that is in Fixed mode, where n8n does not evaluate it. Without this
 * error, every item would get the same literal text, and all tasks but one would be dropped as duplicates.
 */
function notEvaluated(label: string, expression: string): ValidationError {
  return new ValidationError(
    label,
    `must be switched from Fixed to Expression: it has the text ${expression} instead of its value`,
    'Hover over the field and select Expression.',
  );
}

function returnedNothing(label: string): ValidationError {
  return new ValidationError(
    label,
    'has an expression that returned nothing for this item',
    'Correct the expression. If the field may be missing, return null: {{ $json.field ?? null }}.',
  );
}

/**
 * Returns the fields of a saved collection that are not expressions, and can therefore be validated before any
 * execution.
 */
export function withoutExpressions(collection: unknown): Readonly<Record<string, unknown>> {
  const fields = typeof collection === 'object' ? Object.entries(collection ?? {}) : [];
  return Object.fromEntries(
    fields.filter(([, value]) => typeof value !== 'string' || !value.startsWith('=')),
  );
}

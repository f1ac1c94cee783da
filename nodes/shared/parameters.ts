import type {
  IDataObject,
  IExecuteFunctions,
  INodeExecutionData,
  INodeParameters,
} from 'n8n-workflow';

import {
  durationReader,
  messageOf,
  parseJson,
  readFlag,
  readKibibytes,
  readNumber,
  readPercentage,
  ValidationError,
} from '../../src';
import { hintOnce } from './hints';
import { isVersion3 } from './versions';

/** Models write JSON as a block of Markdown. */
const FENCED = /^\s*```\w*\s([^]*)```\s*$/;

export const KIB = 1024;
export const MINUTE_MS = 60_000;
export const HOUR_MS = 3_600_000;
export const DAY_MS = 24 * HOUR_MS;

/** By the unit with which the label of a field ends. */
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
 * The value of a number field, in the unit that its label names: `2h` in "Delay (Minutes)" is 120.
 *
 * @throws ValidationError when it is neither blank nor a number
 */
export function readNumberField(value: unknown, label: string): number | undefined {
  const unit = label.slice(label.lastIndexOf('(') + 1, -1);
  return (UNIT_READERS[unit] ?? readNumber)(value, label);
}

/**
 * The value of a switch in an execution.
 *
 * @throws ValidationError for an unknown word. Before node version 3 it means off, and causes a warning.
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
    if (isVersion3(context)) throw error;
    hintOnce(context, `${messageOf(error)}. It is treated as off.`, 'warning');
    return false;
  }
}

/** A number of a form in the engine's unit; undefined when the option was not added. */
export function toMs(value: number | undefined, factor: number): number | undefined {
  return value === undefined ? undefined : Math.round(value * factor);
}

/**
 * A time of a form in ms.
 *
 * @param unitMs what the form counts in
 * @throws ValidationError when it is no time from 0 to `maxMs`
 */
export function toTime(label: string, amount: number, unitMs: number, maxMs: number): number {
  const ms = Math.round(amount * unitMs);
  if (ms >= 0 && ms <= maxMs) return ms;
  const range = `from 0 to ${maxMs / unitMs}`;
  throw new ValidationError(label, `is not a number ${range}`, `Enter a number ${range}.`);
}

/** A percentage of a form as a fraction; undefined when the option was not added. */
export function toFraction(percent: unknown): number | undefined {
  return percent === undefined ? undefined : Number(percent) / 100;
}

/** Whether a stored parameter contains an expression. */
export function hasExpression(raw: unknown): boolean {
  if (typeof raw === 'string') return raw.startsWith('=');
  if (typeof raw !== 'object' || raw === null) return false;
  return Object.values(raw).some(hasExpression);
}

/** Reads the data of an execution, as `{{ $json.data.text }}` and `{{ JSON.stringify($json) }}` do. */
const READS_DATA =
  /\{\{[^{}]*\$(?:(?:json|binary|input|node|now|today|vars|workflow|execution)\b|\()[^{}]*(?:\}\})?/g;

/** The expressions in a text that n8n does not evaluate, because a person entered it in mode Fixed. */
export const expressionsInFixed = (raw: unknown): readonly string[] =>
  typeof raw === 'string' && !hasExpression(raw) ? (raw.match(READS_DATA) ?? []) : [];

/** Evaluates an expression on the JSON of an item; undefined if only n8n can do it. */
export type ShortCut = (json: IDataObject) => unknown;

const SEGMENT = String.raw`\.[A-Za-z_$][\w$]*|\[\s*"[^"\\]*"\s*\]|\[\s*'[^'\\]*'\s*\]`;
const HOLE = new RegExp(String.raw`\{\{\s*\$json((?:${SEGMENT})*)\s*\}\}`, 'g');
const NAME = /\.([A-Za-z_$][\w$]*)|\[\s*"([^"\\]*)"\s*\]|\[\s*'([^'\\]*)'\s*\]/g;

type Path = readonly string[];

/**
 * Evaluates expressions that only name fields of their item, without n8n. Examples: `={{ $json.document.id }}` and
 * `=pg:documents/{{ $json.id }}`. Most expressions are of this kind, and n8n's expression engine takes half a
 * millisecond for each (measured, n8n 2.40 on Node 24). For 10,000 items that is ten times as long as dispatching them.
 *
 * @returns undefined for all other expressions
 */
export function shortCut(raw: unknown): ShortCut | undefined {
  if (typeof raw !== 'string' || !raw.startsWith('=') || raw.includes('\\')) return undefined;
  const text = raw.slice(1);
  const paths = [...text.matchAll(HOLE)].map(([, path = '']) => pathOf(path));
  // Every second part is the path that HOLE captures.
  const literals = text.split(HOLE).filter((_, at) => at % 2 === 0);
  const [only] = paths;
  // Remaining braces belong to expressions that do more than name a field.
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
    // n8n writes other values in its own way, such as [Object: ...].
    if (typeof value !== 'string' && typeof value !== 'number') return undefined;
    text += String(value) + (literals[index + 1] ?? '');
  }
  return text;
}

/**
 * The value at a path. Undefined where n8n may find another value: an inherited property, an extension method, a
 * missing field.
 */
export function atPath(json: object, path: Path): unknown {
  let at: unknown = json;
  for (const name of path) {
    if (typeof at !== 'object' || at === null || !Object.hasOwn(at, name)) return undefined;
    at = (at as IDataObject)[name];
  }
  return typeof at === 'function' ? undefined : at;
}

/** The part of n8n's context that reading a form needs. */
export type ParameterContext = Pick<
  IExecuteFunctions,
  'getNode' | 'getNodeParameter' | 'getInputData' | 'isToolExecution'
>;

type Filled = string | number | boolean | bigint | object;

/** Reads one field for one item. */
export type Read<T> = (index: number) => T;

/**
 * Reads the form of a node. Asking n8n for a value is slow, so a field without an expression is read once, not for
 * every item. Fields that are missing, empty or null are undefined, and the engine's default applies: n8n stores only
 * the options that a person added.
 *
 * Paths are those of the form, such as `options.tenant`. Labels are the names that the form shows.
 */
export class Parameters {
  private readonly given: INodeParameters;
  private readonly items: INodeExecutionData[];

  constructor(private readonly context: ParameterContext) {
    this.given = context.getNode().parameters;
    // In a tool, $json is the item of the agent, not the input of the tool.
    this.items = context.isToolExecution?.() ? [] : context.getInputData();
  }

  /** Dates of expressions become ISO text. @throws ValidationError when the value is a list or another object */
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

  /** The trimmed name in a resource locator. Workflows that were written by hand may have plain text instead. */
  locator(path: string, label: string): Read<string | undefined> {
    const isText = typeof atPath(this.given, path.split('.')) === 'string';
    const read = this.text(isText ? path : `${path}.value`, label);
    return (index) => read(index)?.trim() || undefined;
  }

  /** See `readNumberField`. */
  number(path: string, label: string): Read<number | undefined> {
    return this.field(path, label, (value) => readNumberField(value, label));
  }

  /** Whether it is on. See `readFlagField`. */
  flag(path: string, label: string): Read<boolean> {
    const read = this.field(path, label, (value) => readFlagField(this.context, value, label));
    return (index) => read(index) ?? false;
  }

  /** JSON as text, or an object from an expression. @throws ValidationError when the text is not JSON */
  json(path: string, label: string): Read<unknown> {
    return this.field(path, label, (value) => {
      if (typeof value !== 'string') return value;
      if (value.trim() === '') return undefined;
      const text = FENCED.exec(value)?.[1] ?? value;
      try {
        // The limits of a schema stay numbers.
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
    });
  }

  /** The value without conversion. */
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
      const [expression] = this.context.getNode().typeVersion > 2 ? expressionsInFixed(raw) : [];
      return once(() => {
        if (expression !== undefined) throw notEvaluated(label, expression);
        return converted(evaluate(0));
      });
    }
    const short = shortCut(raw);
    return (index) => {
      const json = this.items[index]?.json;
      const value = (short && json ? short(json) : undefined) ?? evaluate(index);
      // Without this error a misspelt field would make every item the same task, and all but one would be dropped as
      // duplicates.
      if (value === undefined) throw returnedNothing(label);
      return converted(value);
    };
  }
}

/** Reads the value once and returns it for every item. An error is remembered as well. */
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

/** Without this error every item would have the same text, and all tasks but one would be dropped as duplicates. */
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

/** The fields of a saved collection whose values are known before an execution. */
export function withoutExpressions(collection: unknown): Readonly<Record<string, unknown>> {
  const fields = typeof collection === 'object' ? Object.entries(collection ?? {}) : [];
  return Object.fromEntries(
    fields.filter(([, value]) => typeof value !== 'string' || !value.startsWith('=')),
  );
}

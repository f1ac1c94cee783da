import { z } from 'zod/v4';

import { ValidationError } from '../core/errors';

/*
 * Parses user-entered paths that select a value in a message. A path resolves to a list of candidate locations, and the
 * first location that has a value wins.
 *
 * | path | locations |
 * |---|---|
 * | `data.messages.0.from`, `data.messages[0].from`, `data?.['messages']?.[0].from` | a field of the data |
 * | `data.form[chat]` | the field literally named `form[chat]`, as sent by form-encoded webhooks |
 * | `headers.a.b`, `headers['a.b']` | the header `a.b` (headers are not nested) |
 * | `message_id`, `correlation_id`, `type`, `app_id`, `routing_key` | an AMQP property |
 * | `$json.data.chat`, `$json.swarm.message.type` | the value at that path in the trigger's output item |
 * | `$json.message.chat.id`, `$('Webhook').item.json.body.chat` | a field of the event that was dispatched as data |
 * | `a \|\| b`, `a ?? b` | the locations of `a`, then the locations of `b` |
 *
 * A path may be wrapped in `{{ }}`. It is parsed, never evaluated.
 */

const PROPERTIES = ['message_id', 'correlation_id', 'type', 'app_id', 'routing_key'] as const;
export type AmqpProperty = (typeof PROPERTIES)[number];

export type Location =
  | { readonly kind: 'data'; readonly names: readonly string[] }
  | { readonly kind: 'header'; readonly name: string }
  | { readonly kind: 'property'; readonly name: AmqpProperty };

export type ParsedPath =
  | { readonly kind: 'path'; readonly locations: readonly Location[] }
  /** In the error message, `problem` is appended to the form field's label. */
  | { readonly kind: 'invalid'; readonly problem: string; readonly hint: string };

const HINT = `Enter a path such as data.chat.id, data.messages[0].from or headers.chat, or one of ${PROPERTIES.join(', ')}. Separate alternatives with ||. To compute a value, add it to the data before Dispatch.`;

export function parsePath(written: string): ParsedPath {
  const text = written
    .trim()
    .replace(/^=\s*/, '')
    .replace(/^\{\{([^]*)\}\}$/, '$1')
    .trim();
  const alternatives = alternativesIn(text);
  const parsed = alternatives?.map(locationsOf) ?? [];
  const literal = [...new Set([written, text])].flatMap(literalLocation);
  if (parsed.length > 0 && parsed.every((locations) => locations.length > 0)) {
    return { kind: 'path', locations: [...literal, ...parsed.flat()] };
  }
  if (literal.length > 0 && !isBrokenExpression(text)) return { kind: 'path', locations: literal };
  if (!alternatives) return { kind: 'invalid', problem: `is not a path: ${text}`, hint: HINT };
  const wrong = alternatives[parsed.findIndex(({ length }) => length === 0)] as Alternative;
  const meant = spellingOf(wrong);
  return {
    kind: 'invalid',
    problem: `does not refer to a field of data, a header or a property: ${text}`,
    hint: meant === undefined ? HINT : `Did you mean ${meant}? ${HINT}`,
  };
}

/** The zod schema for a setting that holds a message path. */
export const messagePath = z.string().check(({ value, issues }) => {
  const path = parsePath(value);
  if (path.kind === 'invalid') issues.push({ code: 'custom', message: path.problem, input: value });
});

/** @throws ValidationError with a hint, if the path is invalid */
export function checkPath(field: string, written: string): void {
  const path = parsePath(written);
  if (path.kind === 'invalid') throw new ValidationError(field, path.problem, path.hint);
}

/** Interprets a path literally, splitting only at dots, so that field names may contain any other character. */
function literalLocation(written: string): Location[] {
  const [root, ...names] = written.split('.');
  if (names.join('.') === '') return [];
  if (root === 'headers') return [{ kind: 'header', name: names.join('.') }];
  return root === 'data' ? [{ kind: 'data', names }] : [];
}

/** Whether an unparsable path looks like a broken expression rather than an unusual field name. */
function isBrokenExpression(text: string): boolean {
  const operator = /\|\||\?\?|&&|[+,]\s*(data|headers)\.|\{\{|\}\}|\$json/;
  const callOrQuote = /\.\w+\([)'"`/]|\[['"`]/;
  const emptyName = /\.\.|\.$/;
  const isBalanced = text.split('[').length === text.split(']').length;
  return !isBalanced || [operator, callOrQuote, emptyName].some((mistake) => mistake.test(text));
}

interface Alternative {
  /** Whether the path starts with an n8n item reference, such as `$json`. */
  readonly inItem: boolean;
  readonly names: readonly string[];
}

/** Matches a quoted string, including the typographic quotes that word processors and phones substitute. */
const QUOTED = String.raw`'((?:\\.|[^'\\])*)'|"((?:\\.|[^"\\])*)"|\`([^\`$]*)\`|‘([^’]*)’|“([^”]*)”`;
const WORD = String.raw`(?!\$json)[^\s.[\](){}?|&+=,;'"\`]+`;
const NAME = `${WORD}(?: ${WORD})*`;
const NODE = String.raw`(?:\$input|\$\((?:${QUOTED})\))\??\.(?:item|first\(\)|last\(\))`;

const ITEM = new RegExp(String.raw`^(?:\$json|(?:${NODE}|\$node\[(?:${QUOTED})\])\??\.json)\b`);
const ROOT = new RegExp(`^(${NAME})`);
const STEP = new RegExp(String.raw`^\s*(?:\??\.(${NAME})|(?:\??\.)?\[\s*(?:(\d+)|${QUOTED})\s*\])`);
const OR = /^\s*(?:\|\||\?\?)\s*/;
/** Matches a trailing `|| ''` or `?? ''`, which is common in n8n expressions and is ignored in a path. */
const EMPTY_DEFAULT = /(?<!\s)\s*(?:\|\||\?\?)\s*(?:''|"")$/;

/** Parses the `||`-separated alternatives of a path. Returns undefined on a syntax error. */
function alternativesIn(text: string): Alternative[] | undefined {
  let rest = text.replace(EMPTY_DEFAULT, '');
  /** Consumes a token and returns the name in it. */
  const take = (token: RegExp): string | undefined => {
    const [whole, ...groups] = token.exec(rest) ?? [];
    if (whole === undefined) return undefined;
    rest = rest.slice(whole.length);
    return groups.join('').replace(/\\(.)/g, '$1');
  };
  const alternatives: Alternative[] = [];
  do {
    const inItem = take(ITEM) !== undefined;
    const names = inItem ? [] : [take(ROOT) ?? ''];
    if (names[0] === '' || names[0]?.startsWith('$')) return undefined;
    for (let name = take(STEP); name !== undefined; name = take(STEP)) names.push(name);
    alternatives.push({ inItem, names });
  } while (take(OR) !== undefined);
  return rest === '' ? alternatives : undefined;
}

function locationsOf({ inItem, names }: Alternative): Location[] {
  if (!inItem) return inMessage(names);
  const [root, ...rest] = names;
  if (root === 'swarm' && rest[0] === 'message') return inMessage(rest.slice(1));
  if (rest.length === 0 && (root === undefined || root === 'data')) return [];
  const inEvent: Location = { kind: 'data', names };
  // `$json.data` can mean the task data as a whole, or a field named `data` inside it, as in Evolution API webhook
  // events. Try both locations.
  if (root === 'data') return [...inMessage(names), inEvent];
  // Users dispatch either a Webhook node's whole item or only its body, so try the path with and without `body`.
  if (root === 'body' && rest.length > 0) return [inEvent, { kind: 'data', names: rest }];
  return [inEvent];
}

function inMessage([root, ...names]: readonly string[]): Location[] {
  if (names.length === 0) {
    return PROPERTIES.filter((name) => name === root).map((name) => ({ kind: 'property', name }));
  }
  if (root === 'headers') return [{ kind: 'header', name: names.join('.') }];
  return root === 'data' ? [{ kind: 'data', names }] : [];
}

/** Suggests a correction for a path whose first segment is unknown. */
function spellingOf({ inItem, names }: Alternative): string | undefined {
  const [root = '', ...rest] = names;
  if (inItem || root === 'data' || root === 'headers') return undefined;
  const known = ['data', 'headers', ...PROPERTIES].find((one) => one === root.toLowerCase());
  return format(known !== undefined && known !== root ? [known, ...rest] : ['data', ...names]);
}

function format([root, ...names]: readonly string[]): string {
  const step = (name: string) => {
    if (/^\d+$/.test(name)) return `[${name}]`;
    return /^[\w-]+$/.test(name) ? `.${name}` : `[${JSON.stringify(name)}]`;
  };
  return [root, ...names.map(step)].join('');
}

import type { INode } from 'n8n-workflow';

/*
 * Finds what a node's expressions and code read, without running them. It recognises the spellings that the editor
 * generates and that people type. Anything else is not seen, so that it cannot cause a false finding.
 */

/** One read of an item, such as `$json.notes` or `$('Settings').item.json.tone`. */
export interface ItemRead {
  /** The node whose output is read. Undefined for the input item. */
  readonly source: string | undefined;
  /** The field names after `json`. Empty if the whole item or its files are read. */
  readonly path: readonly string[];
  /** Whether a condition or a fallback may prevent the read, or allow for a missing value. */
  readonly isGuarded: boolean;
  /** The expression or code that has the read. */
  readonly text: string;
}

const CODE_PARAMETERS = ['jsCode', 'pythonCode', 'functionCode'];

const QUOTED = String.raw`'((?:\\.|[^'\\\n])*)'|"((?:\\.|[^"\\\n])*)"|\x60([^\x60$\n]*)\x60`;
const ONE_ITEM = String.raw`(?:item\b|(?:first|last|itemMatching|pairedItem)\([^()]{0,40}\)|all\(\)(?:\[\d+\])?)`;
const BY_CALL = String.raw`(?<![\w$])[$_]\( ?(?:${QUOTED}) ?\)\??\.${ONE_ITEM}`;
const BY_INDEX = String.raw`(?<![\w$])[$_]node\[(?:${QUOTED})\](?=\??\.(?:json|binary)\b)`;
const BY_ITEMS = String.raw`\$items\( ?(?:${QUOTED})`;
const INPUT = String.raw`\$input\.${ONE_ITEM}|(?<![\w$])(?=\$json\b)\$`;
const SOURCE = new RegExp(`${BY_CALL}|${BY_INDEX}|${BY_ITEMS}|${INPUT}`, 'g');
const JSON_KEY = /(?:\??\.)?json\b/y;
const STEP = new RegExp(
  String.raw`\??\.([\p{L}_$][\p{L}\p{N}_$]*)|(?:\?\.)?\[ ?(?:${QUOTED}) ?\]`,
  'uy',
);

const GUARD =
  /\?|\|\||&&|\$if|\b(?:if|try|typeof|for|while|function|case)\b|=>|[iI](?:s|f)(?:Not)?Empty/;
const ASSIGNMENT = / ?=(?!=)/y;

export const readsOf = (node: INode): ItemRead[] => textsIn(node.parameters).flatMap(readsIn);

/** Lists the code, and the parts between `{{` and `}}` of all expressions. */
function textsIn(value: unknown, name = ''): string[] {
  if (typeof value === 'object' && value !== null)
    return Object.entries(value).flatMap(([key, inner]) => textsIn(inner, key));
  if (typeof value !== 'string') return [];
  if (CODE_PARAMETERS.includes(name)) return [withoutComments(value)];
  if (!value.startsWith('=')) return [];
  return value
    .split('{{')
    .slice(1)
    .flatMap((part) => (part.includes('}}') ? withoutComments(part.split('}}', 1).join()) : []));
}

function withoutComments(code: string): string {
  const [first = '', ...commented] = code.split('/*');
  const rest = commented.map((part) => (part.includes('*/') ? part.split('*/').slice(1) : [part]));
  return [first, ...rest.flat()]
    .join(' ')
    .split('\n')
    .map((line) => line.replace(/(?:^|\s)(?:\/\/|# ).*/, ''))
    .join('\n');
}

function readsIn(text: string): ItemRead[] {
  const guardAt = text.search(GUARD);
  const found = [...text.matchAll(SOURCE)].map((match) => {
    const source = nameIn(match);
    const { path, end } = pathAt(text, match.index + match[0].length);
    // A guard on a later line cannot protect this read.
    const lineEnd = `${text}\n`.indexOf('\n', end);
    const isGuarded = guardAt >= 0 && (guardAt < lineEnd || /^\s*[?|&]/.test(text.slice(lineEnd)));
    return { read: { source, path, isGuarded, text }, isAssigned: matchAt(ASSIGNMENT, text, end) };
  });
  // Code may read a field that it has set itself.
  const assigned = new Set(
    found.flatMap(({ read, isAssigned }) => (isAssigned ? read.path[0] : [])),
  );
  return found.map(({ read }) => (assigned.has(read.path[0]) ? { ...read, path: [] } : read));
}

/** Reads `.json` and the field names after it. A name that is called, as in `$json.keys()`, is no field. */
function pathAt(text: string, from: number): { path: string[]; end: number } {
  const key = matchAt(JSON_KEY, text, from);
  const path: string[] = [];
  let end = from + (key?.[0].length ?? 0);
  for (let step = key && matchAt(STEP, text, end); step; step = matchAt(STEP, text, end)) {
    if (text[end + step[0].length] === '(') break;
    path.push(nameIn(step) ?? '');
    end += step[0].length;
  }
  return { path, end };
}

function matchAt(sticky: RegExp, text: string, index: number): RegExpExecArray | null {
  sticky.lastIndex = index;
  return sticky.exec(text);
}

const nameIn = ([, ...groups]: readonly (string | undefined)[]): string | undefined =>
  groups.find((group) => group !== undefined)?.replace(/\\(.)/g, '$1');

/** Writes a read as a user would type it. */
export function spell(source: string | undefined, path: readonly string[]): string {
  const item = source === undefined ? '$json' : `$('${source.replaceAll("'", "\\'")}').item.json`;
  const steps = path.map((name) =>
    /^[\p{L}_$][\p{L}\p{N}_$]*$/u.test(name) ? `.${name}` : `[${JSON.stringify(name)}]`,
  );
  return item + steps.join('');
}

import { type Fields, firstIn, stringIn, type TaskData } from '../../../../src/internal';
import { CODE_FIELDS, isOf, originalMessages, TEXT_FIELDS } from './layers';

const DATABASE = /\.(postgres|mySql|microsoftSql|oracleDatabase|timescaleDb)(Tool)?$/;
const MAX_TEXT = 8000;

/** Matches the details in which database nodes and servers quote the query or the row. */
const QUERY_OR_ROW = /^(Failed query: |sql: |Failing row contains |Key \()/;

/** Matches the driver's code, which the MySQL node appends to the query. */
const MYSQL_CODE = /^sql: .*, code: (\w+)$/s;

/** Whether a layer is an exception or an HTTP response, as opposed to a response body. */
const isEnvelope = ({ stack, headers }: Fields): boolean =>
  stack !== undefined || headers !== undefined;

/** Returns views of the layers without the fields and passages that repeat the task's data. */
export function withoutData(layers: readonly Fields[], data: TaskData): Fields[] {
  const isOfDatabase = isOf(layers, DATABASE);
  const misled = misledMessage(layers, data);
  const clean = (whole: string) => {
    const text = whole.slice(0, MAX_TEXT);
    if (whole === misled || QUERY_OR_ROW.test(text)) return undefined;
    // A database always sets a value off, so the words before it are its own, even if the data has them too.
    const own = isOfDatabase ? (/^[^"':]*/.exec(text)?.[0] ?? '') : '';
    return own + data.withoutQuotations(text.slice(own.length));
  };
  const valueOf = (layer: Fields, name: string): unknown => {
    const value = layer[name];
    if (!isEnvelope(layer) && data.hasField(name, value)) return undefined;
    if (typeof value !== 'string') return value;
    if (isOfDatabase && ['description', 'detail'].includes(name)) return undefined;
    const isText = CODE_FIELDS.includes(name) ? /\s/.test(value) : TEXT_FIELDS.includes(name);
    return isText ? clean(value) : value;
  };
  return layers.map((layer) => {
    const names = [...Object.keys(layer), ...TEXT_FIELDS, ...CODE_FIELDS, 'stack'];
    const view = Object.fromEntries(names.map((name) => [name, valueOf(layer, name)]));
    view.messages = originalMessages(layer).map(clean);
    view.code ??= MYSQL_CODE.exec(stringIn(layer.description) ?? '')?.[1];
    return view;
  });
}

/** The messages that database nodes substitute for one that mentions a code anywhere, even in a quoted value. */
const SUBSTITUTES: ReadonlyMap<unknown, string> = new Map([
  ['Connection refused', 'ECONNREFUSED'],
  ['Host not found', 'ENOTFOUND'],
  ['Connection timed out', 'ETIMEDOUT'],
]);
const ADDRESS = /^[\w.:[\]-]+$/;
/** Matches the codes for which any node's error gets a message of n8n. */
const SYSTEM_CODE = /E(CONN(REFUSED|RESET|ABORTED)|NOTFOUND|TIMEDOUT|HOSTUNREACH|AI_AGAIN)/i;

/** Returns the message of a failed connection, if n8n has substituted it only because the data mentions its code. */
function misledMessage(layers: readonly Fields[], data: TaskData): string | undefined {
  const message = firstIn(layers, (layer) => stringIn(layer.message));
  const code = SUBSTITUTES.get(message);
  if (code) {
    const hasAddress = layers.some(({ description }) => ADDRESS.test(stringIn(description) ?? ''));
    return data.hasWord(code) && !hasAddress ? message : undefined;
  }
  const hasCode = (text: string) => SYSTEM_CODE.test(text.slice(0, MAX_TEXT));
  const originals = layers.flatMap(originalMessages).filter(hasCode);
  const isQuoted = (text: string) => !hasCode(data.withoutQuotations(text.slice(0, MAX_TEXT)));
  return originals.length > 0 && originals.every(isQuoted) ? message : undefined;
}

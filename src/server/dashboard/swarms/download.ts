import { type CsvValue, formatCsv, formatCsvRows } from '../../../base/core/csv';
import { isObject, type Json } from '../../../base/core/json';
import type { ResultRow } from '../../../operations/swarmTree/results';

/* Formats a swarm's rows and results a page at a time, because a list can have hundreds of megabytes. */

/** Starts to read the rows. It may be called again. */
type ReadRows = () => AsyncIterable<readonly ResultRow[]>;

export const DOWNLOADS = {
  csv: { type: 'text/csv; charset=utf-8', format: csvOf },
  json: { type: 'application/json; charset=utf-8', format: jsonOf },
} as const;

async function* jsonOf(read: ReadRows): AsyncGenerator<string> {
  let separator = '\n';
  yield '[';
  for await (const page of read()) {
    if (page.length === 0) continue;
    yield separator + page.map((row) => JSON.stringify(row)).join(',\n');
    separator = ',\n';
  }
  yield '\n]\n';
}

const OWN_COLUMNS = ['row', 'name', 'state', 'error', 'cost_usd'] as const;
const PARTS = ['data', 'result'] as const;
/** Data or results with more field names than this stay JSON in one column. */
const MAX_FIELDS = 200;

/** Each field of the data and the result is a column, such as `data.company`. Nested values are JSON. */
async function* csvOf(read: ReadRows): AsyncGenerator<string> {
  const fields = { data: new Set<string>(), result: new Set<string>() };
  for await (const page of read()) {
    for (const part of PARTS) {
      const names = page.flatMap((row) => (isObject(row[part]) ? Object.keys(row[part]) : []));
      for (const name of names) if (fields[part].size <= MAX_FIELDS) fields[part].add(name);
    }
  }
  const isWide = new Set(PARTS.filter((part) => fields[part].size > MAX_FIELDS));
  for (const part of isWide) fields[part].clear();
  const hasRest = (part: (typeof PARTS)[number]) => part === 'result' || isWide.has(part);
  // A result that is no object goes into the column `result`. So does one that has arrived with new fields since.
  const cellsOf = (part: (typeof PARTS)[number], value: Json | undefined): CsvValue[] => {
    const fits = isObject(value) && Object.keys(value).every((name) => fields[part].has(name));
    const own = [...fields[part]].map((name) =>
      fits && Object.hasOwn(value, name) ? cellOf(value[name]) : null,
    );
    return hasRest(part) ? [...own, fits ? null : cellOf(value)] : own;
  };
  const titles = PARTS.flatMap((part) => [
    ...[...fields[part]].map((name) => `${part}.${name}`),
    ...(hasRest(part) ? [part] : []),
  ]);
  yield formatCsv([[...OWN_COLUMNS, ...titles]]);
  for await (const page of read()) {
    yield formatCsvRows(
      page.map((row) => [
        ...OWN_COLUMNS.map((name) => row[name]),
        ...PARTS.flatMap((part) => cellsOf(part, row[part])),
      ]),
    );
  }
}

function cellOf(value: Json | undefined): CsvValue {
  // `formatCsv` rounds a number to nine decimals.
  if (typeof value === 'number') return Number(value.toFixed(9)) === value ? value : String(value);
  return typeof value === 'object' && value !== null ? JSON.stringify(value) : value;
}

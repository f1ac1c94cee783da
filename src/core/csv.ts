export type CsvValue = string | number | boolean | null | undefined;

/** Also the full-width signs, which spreadsheets in East Asian locales accept. */
const FORMULA = /^[\p{Z}\p{C}"]*[=+\-@＝＋－＠]/u;

/**
 * Puts an apostrophe before whatever a spreadsheet could evaluate. Where the list separator is a semicolon or a tab, a
 * spreadsheet ignores our quotes, so a cell may also begin after one of those, or after a line break.
 */
const withoutFormulas = (text: string): string =>
  text.replace(/[^;\t\r\n]+/g, (part) => (FORMULA.test(part) ? `'${part}` : part));

const decimal = new Intl.NumberFormat('en', { useGrouping: false, maximumFractionDigits: 9 });

function formatCell(value: CsvValue): string {
  if (typeof value === 'string') return `"${withoutFormulas(value).replaceAll('"', '""')}"`;
  return typeof value === 'number' ? decimal.format(value) : String(value ?? '');
}

/** RFC 4180, with a byte order mark, without which Excel does not read UTF-8. */
export const formatCsv = (rows: readonly (readonly CsvValue[])[]): string =>
  `\ufeff${rows.map((row) => `${row.map(formatCell).join(',')}\r\n`).join('')}`;

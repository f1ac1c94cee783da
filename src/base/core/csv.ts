export type CsvValue = string | number | boolean | null | undefined;

/** Matches the start of a spreadsheet formula, including the full-width signs accepted in East Asian locales. */
const FORMULA = /^[\p{Z}\p{C}"]*[=+\-@＝＋－＠]/u;

/**
 * Prevents formula injection by prefixing an apostrophe. A spreadsheet whose list separator is a semicolon or a tab
 * ignores our quotes, so text after a semicolon, tab or line break is treated as a cell too.
 */
const withoutFormulas = (text: string): string =>
  text.replace(/[^;\t\r\n]+/g, (part) => (FORMULA.test(part) ? `'${part}` : part));

const decimal = new Intl.NumberFormat('en', { useGrouping: false, maximumFractionDigits: 9 });

function formatCell(value: CsvValue): string {
  if (typeof value === 'string') return `"${withoutFormulas(value).replaceAll('"', '""')}"`;
  return typeof value === 'number' ? decimal.format(value) : String(value ?? '');
}

/** Formats rows that continue a CSV file. */
export const formatCsvRows = (rows: readonly (readonly CsvValue[])[]): string =>
  rows.map((row) => `${row.map(formatCell).join(',')}\r\n`).join('');

/** Formats rows as CSV (RFC 4180), with the byte order mark that Excel needs to recognise UTF-8. */
export const formatCsv = (rows: readonly (readonly CsvValue[])[]): string =>
  `\ufeff${formatCsvRows(rows)}`;

const whole = new Intl.NumberFormat('en', { maximumFractionDigits: 0 });
const short = new Intl.NumberFormat('en', { notation: 'compact', maximumSignificantDigits: 3 });

/** Formats a whole number. An unknown value is shown as a dash, never as 0. */
export const figure = (value: number | undefined): string =>
  value === undefined ? '–' : whole.format(value);

/** Formats a number compactly, such as "742k" or "1.2M". */
export const compact = (value: number): string => short.format(value).replace('K', 'k');

/** Formats a count with its noun, such as "1 task" or "2 tasks". */
export const counted = (count: number, noun: string, plural = `${noun}s`): string =>
  `${figure(count)} ${count === 1 ? noun : plural}`;

export const sum = (values: readonly number[] = []): number =>
  values.reduce((total, value) => total + value, 0);

/** Formats a duration, such as "340ms", "34s", "1m 08s", "9h 27m" or "2d 03h". */
export function duration(ms: number | undefined): string {
  if (ms === undefined) return '–';
  if (Math.round(ms) < 1000) return `${Math.max(0, Math.round(ms))}ms`;
  const seconds = Math.round(ms / 1000);
  const [minutes, hours] = [Math.floor(seconds / 60), Math.floor(seconds / 3600)];
  const pad = (value: number) => String(value).padStart(2, '0');
  if (minutes === 0) return `${seconds}s`;
  if (hours === 0) return `${minutes}m ${pad(seconds % 60)}s`;
  if (hours < 24) return `${hours}h ${pad(minutes % 60)}m`;
  return `${Math.floor(hours / 24)}d ${pad(hours % 24)}h`;
}

/** Formats a fraction from 0 to 1 as a percentage for SVG attributes. */
export const percent = (share: number): string => `${+(share * 100).toFixed(2)}%`;

/** Appends a full stop to text such as an error message, unless it already ends with sentence punctuation. */
export const sentence = (text: string): string => (/[.!?…]$/.test(text) ? text : `${text}.`);

const BYTE_UNITS = ['B', 'KiB', 'MiB', 'GiB', 'TiB'];

/** Formats a size, such as "512 B" or "1.5 GiB". */
export function byteSize(bytes: number): string {
  const level = Math.min(BYTE_UNITS.length - 1, Math.floor(Math.log2(Math.max(1, bytes)) / 10));
  return `${Number((bytes / 1024 ** level).toFixed(2))} ${BYTE_UNITS[level] ?? ''}`;
}

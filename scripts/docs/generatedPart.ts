import { readFileSync } from 'node:fs';
import { join } from 'node:path';

const DOCS = join(__dirname, '../../docs');
const START = '<!-- prettier-ignore-start -->';
const END = '<!-- prettier-ignore-end -->';

/**
 * Returns a page below docs/ with the text between each pair of markers replaced by one of `parts`, in order.
 *
 * @throws Error if the page does not have one pair of markers for each part
 */
export function withGenerated(file: string, ...parts: string[]): string {
  const [first = '', ...others] = readFileSync(join(DOCS, file), 'utf8').split(
    new RegExp(`${START}.*?${END}`, 's'),
  );
  if (others.length !== parts.length)
    throw new Error(
      `docs/${file} has ${others.length} pairs of markers instead of ${parts.length}`,
    );
  return first + others.map((after, at) => `${START}\n\n${parts[at]}\n\n${END}${after}`).join('');
}

export const bold = (text: string): string => `**${text}**`;

export const code = (text: string): string => `\`${text}\``;

export const fenced = (language: string, text: string): string =>
  `\`\`\`${language}\n${text}\n\`\`\``;

/** Joins paragraphs, tables and headings, and skips the absent ones. */
export const blocks = (...parts: (string | false | undefined)[]): string =>
  parts.filter(Boolean).join('\n\n');

/** A link to a heading with GitHub's anchor. Without `page`, the heading is on the same page. */
export function linkToHeading(heading: string, text = heading, page = ''): string {
  const anchor = heading
    .toLowerCase()
    .replace(/[^\w -]/g, '')
    .replaceAll(' ', '-');
  return `[${text}](${page}#${anchor})`;
}

export function table(header: readonly string[], rows: readonly (readonly string[])[]): string {
  return [header, header.map(() => '---'), ...rows]
    .map((cells) => `| ${cells.map((cell) => cell.replaceAll('|', '\\|')).join(' | ')} |`)
    .join('\n');
}

/** Expressions, URLs, CLI options, and identifiers with a dot or underscore. */
const CODE = /(\{\{.*?\}\}|\w+:\/\/[^\s,]*|--[a-z-]+|(?<![\w">])[a-z]\w*(?:[._][a-z]\w*|\[0\])+)/i;

/** Converts the plain text of a form or of `--help` to a Markdown sentence. */
export function sentence(text: string): string {
  const markdown = text
    .split(CODE)
    .map((part, index) => (index % 2 === 1 ? code(part) : part.replace(/[*<$]/g, '\\$&')))
    .join('');
  return markdown.replace(/^[a-z]+\b/, capitalise).replace(/\.?$/, '.');
}

const capitalise = (word: string): string => word.charAt(0).toUpperCase() + word.slice(1);

/**
 * Builds the commands shown in error hints. Users paste them into a shell, so queue, user and host names, which may
 * contain any character, must be quoted.
 */

/** Quotes an argument for a POSIX shell if necessary. A leading `=` needs quotes too, because zsh expands it. */
export function shellWord(text: string): string {
  return /^[\w@%+:,./-][\w@%+=:,./-]*$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`;
}

/**
 * Builds a shell command line with quoted operands and option values.
 *
 * @param command the program and its subcommands, which are not quoted
 * @param options long options by name; `true` gives a flag without a value
 */
export function shellCommand(
  command: string,
  operands: readonly string[],
  options: Readonly<Record<string, string | true | undefined>> = {},
): string {
  const looksLikeOption = (text: string) => text.startsWith('-');
  const flags = Object.entries(options).flatMap(([name, value]) => {
    if (typeof value !== 'string') return value ? `--${name}` : [];
    return `--${name}${looksLikeOption(value) ? '=' : ' '}${shellWord(value)}`;
  });
  const words = operands.map(shellWord);
  const rest = operands.some(looksLikeOption) ? [...flags, '--', ...words] : [...words, ...flags];
  return [command, ...rest].join(' ');
}

/** Quotes an argument for the redis-cli prompt, whose quoting rules differ from a shell's. */
export const redisWord = (text: string): string =>
  /["'\s]/.test(text) ? JSON.stringify(text) : text;

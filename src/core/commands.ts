/** Commands in hints. People paste them into a shell, and names of queues, users and hosts may contain anything. */

/** One argument for a POSIX shell. zsh expands a leading `=`. */
export function shellWord(text: string): string {
  return /^[\w@%+:,./-][\w@%+=:,./-]*$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`;
}

/**
 * @param command program and subcommands, which are not quoted
 * @param options long options by name; `true` is a switch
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

/** One argument at the prompt of redis-cli, which has its own quoting. */
export const redisWord = (text: string): string =>
  /["'\s]/.test(text) ? JSON.stringify(text) : text;

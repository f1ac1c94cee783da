/** Parses a URL, and returns undefined if it is invalid. */
export const urlIn = (text: string, base?: string): URL | undefined =>
  URL.parse(text, base) ?? undefined;

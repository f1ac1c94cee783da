/**
 * Parses a URL, and returns undefined if it is invalid.
 *
 * `URL.canParse` cannot be used. In Node 20, it rejects a host such as `bücher.example` once V8 has optimised the call.
 */
export function urlIn(text: string, base?: string): URL | undefined {
  try {
    return new URL(text, base);
  } catch {
    return undefined;
  }
}

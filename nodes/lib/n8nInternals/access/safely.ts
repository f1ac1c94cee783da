/** Returns undefined if `read` throws. Data in a shape that n8n has changed must not fail a node, or the report of its end. */
export function safely<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch {
    return undefined;
  }
}

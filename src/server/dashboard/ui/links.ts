export type Params = Readonly<Record<string, string | number | null | undefined>>;

/** The parameters that have a value. */
export const entriesOf = (params: Params): [string, string][] =>
  Object.entries(params).flatMap(([name, value]) =>
    value == null || value === '' ? [] : [[name, String(value)]],
  );

/** URLs are relative and have one segment, so that the dashboard works below any path of a proxy. */
export function link(screen: string, params: Params = {}): string {
  const query = new URLSearchParams(entriesOf(params)).toString();
  return query ? `${screen}?${query}` : screen;
}

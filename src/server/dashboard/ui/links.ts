export type Params = Readonly<
  Record<string, string | readonly string[] | number | null | undefined>
>;

/** The parameters that have a value. */
export const entriesOf = (params: Params): [string, string][] =>
  Object.entries(params).flatMap(([name, value]) =>
    value == null || value === ''
      ? []
      : [value].flat().map((one): [string, string] => [name, String(one)]),
  );

/** URLs are relative and have one segment, so that the dashboard works below any path of a proxy. */
export function link(screen: string, params: Params = {}): string {
  const query = new URLSearchParams(entriesOf(params)).toString();
  return query ? `${screen}?${query}` : screen;
}

/** Replaces parameters of a URL. An undefined value removes its parameter. */
export function withParams(url: string, params: Params): string {
  const [screen = ''] = url.split('?', 1);
  return link(screen, {
    ...Object.fromEntries(new URLSearchParams(url.slice(screen.length))),
    ...params,
  });
}

import type { Child, FC, PropsWithChildren } from 'hono/jsx';

/** Refreshed by `browser.js` while somebody looks, so it must not contain form fields. */
export const Live: FC<PropsWithChildren<{ id: string }>> = ({ id, children }) => (
  <div id={id} data-live>
    {children}
  </div>
);

/** In UTC. `browser.js` shows it in the time zone of the reader. */
export const Time: FC<{ at: string | Date | null | undefined }> = ({ at }) => {
  if (at == null) return <>–</>;
  const iso = new Date(at).toISOString();
  return <time datetime={iso}>{`${iso.slice(0, 16).replace('T', ' ')} UTC`}</time>;
};

/** A dash where the figure is not known: unknown is never 0. */
export const figure = (value: number | undefined): string =>
  value === undefined ? '–' : Math.round(value).toLocaleString('en');

/** Such as "1 task" and "2 tasks". */
export const counted = (count: number, noun: string): string =>
  `${figure(count)} ${noun}${count === 1 ? '' : 's'}`;

interface Column<Row> {
  readonly title: string;
  readonly cell: (row: Row) => Child;
}

/** Words that may be broken, so that a table fits the screen. */
const LONG_WORD = /\S{21}/;

/** On a narrow screen each row becomes a block in which the titles stand before the values. */
export function Table<Row>(props: {
  caption: string;
  columns: readonly Column<Row>[];
  rows: readonly Row[];
}) {
  const { caption, columns, rows } = props;
  return (
    <table>
      <caption>{caption}</caption>
      <thead>
        <tr>
          {columns.map(({ title }) => (
            <th scope="col">{title}</th>
          ))}
        </tr>
      </thead>
      <tbody>
        {rows.map((row) => (
          <tr>
            {columns.map(({ title, cell }) => {
              const content = cell(row);
              const isLong = typeof content !== 'string' || LONG_WORD.test(content);
              return (
                <td data-title={title} class={isLong ? '' : 'whole'}>
                  {content}
                </td>
              );
            })}
          </tr>
        ))}
      </tbody>
    </table>
  );
}

const [WIDTH, HEIGHT] = [120, 24];

/** One bar for each minute, with a line at the limit, and the sum. */
export const Chart: FC<{
  title: string;
  values: readonly number[];
  limit?: number | undefined;
  bad?: boolean;
}> = ({ title, values, limit, bad }) => {
  const max = Math.max(...values, limit ?? 0, 1);
  const width = WIDTH / values.length;
  const y = (value: number) => HEIGHT - (value / max) * HEIGHT;
  const bars = values.map(
    (value, at) =>
      `M${(at * width).toFixed(1)} ${HEIGHT}V${y(value).toFixed(1)}h${width.toFixed(1)}V${HEIGHT}`,
  );
  const text = `${title}: ${figure(values.at(-1))} in this minute, ${figure(Math.max(...values))} at most${limit === undefined ? '' : `, limit ${figure(limit)}`}`;
  return (
    <span class="chart">
      <svg role="img" aria-label={text} viewBox={`0 0 ${WIDTH} ${HEIGHT}`} class={bad ? 'bad' : ''}>
        <title>{text}</title>
        <path class="axis" d={`M0 ${HEIGHT}H${WIDTH}`} />
        <path d={bars.join('')} />
        {limit !== undefined && <path class="limit" d={`M0 ${y(limit).toFixed(1)}H${WIDTH}`} />}
      </svg>{' '}
      {figure(values.reduce((sum, value) => sum + value, 0))}
    </span>
  );
};

import type { Child } from 'hono/jsx';

export interface Column<Row> {
  readonly title: string;
  /**
   * `name` is the row's header, `long` is text that may wrap anywhere, `whole` never wraps, and `control` holds buttons and
   * has no visible title.
   */
  readonly kind?: 'name' | 'number' | 'long' | 'whole' | 'control';
  /** Hidden on screens of medium width. */
  readonly isOptional?: boolean;
  /** Follows the title in the table's head. */
  readonly head?: Child;
  readonly cell: (row: Row) => Child;
}

interface TableProps<Row> {
  readonly columns: readonly (Column<Row> | false)[];
  readonly rows: readonly Row[];
  /** Identifies a row across live updates, so that a focused button never comes to mean another row. */
  readonly keyOf?: (row: Row) => string;
}

const CLASSES = { name: '', number: 'number', long: 'long', whole: 'whole', control: 'tight' };

const classOf = ({ kind = 'name', isOptional }: Column<never>): string | undefined =>
  `${CLASSES[kind]} ${isOptional ? 'optional' : ''}`.trim() || undefined;

/** On a narrow screen each row becomes a block, with the titles before the values. */
export function Table<Row>({ columns: given, rows, keyOf }: TableProps<Row>) {
  const columns = given.filter((column) => column !== false);
  return (
    <table class="fold">
      <thead>
        <tr>
          {columns.map((column) => (
            <th scope="col" class={classOf(column)}>
              {column.kind === 'control' ? (
                <span class="hidden">{column.title}</span>
              ) : (
                column.title
              )}
              {column.head}
            </th>
          ))}
        </tr>
      </thead>
      <tbody>
        {rows.map((row) => (
          <tr data-key={keyOf?.(row)}>
            {columns.map((column) => {
              const { kind, title, cell } = column;
              if (kind === 'name') return <th scope="row">{cell(row)}</th>;
              const hasTitle = kind !== 'control' && kind !== 'long';
              return (
                <td class={classOf(column)} data-title={hasTitle ? title : undefined}>
                  {cell(row)}
                </td>
              );
            })}
          </tr>
        ))}
      </tbody>
    </table>
  );
}

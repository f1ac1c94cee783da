import type { Child } from 'hono/jsx';

import { useView } from './view';

export interface Column<Row> {
  readonly title: string;
  /**
   * `name` is the row's header, `long` is text that may wrap anywhere, `whole` never wraps, and `control` holds buttons and
   * has no visible title.
   */
  readonly kind?: 'name' | 'number' | 'long' | 'whole' | 'control';
  /** Whether the column is hidden on screens of medium width. */
  readonly isOptional?: boolean;
  readonly cell: (row: Row) => Child;
}

interface TableProps<Row> {
  readonly columns: readonly (Column<Row> | false)[];
  readonly rows: readonly Row[];
  /** Returns a stable row key for live updates. Without it, a focused button could be reused for a different row. */
  readonly keyOf?: (row: Row) => string;
}

const CLASSES = { name: '', number: 'number', long: 'long', whole: 'whole', control: 'tight' };

const classOf = ({ kind = 'name', isOptional }: Column<never>): string | undefined =>
  `${CLASSES[kind]} ${isOptional ? 'optional' : ''}`.trim() || undefined;

/** A responsive table. On narrow screens each row becomes a block, with the column title before each value. */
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

/** The column of a row's buttons, which read-only users do not get. Call it while a component renders. */
export const actionsColumn = <Row,>(cell: Column<Row>['cell']): Column<Row> | false =>
  useView().mayAct && { title: 'Actions', kind: 'control', cell };

import type { FC, PropsWithChildren } from 'hono/jsx';

import type { Column } from './table';

/**
 * ID of the bulk action form. Row checkboxes refer to it by ID, because rows contain their own forms and HTML forms
 * cannot nest.
 */
const FORM = 'selection';

interface SelectionBarProps {
  readonly method: 'get' | 'post';
  readonly action: string;
  /** Label of the "select all" checkbox, which extends the selection to every page. */
  readonly all: string;
}

/** The bulk action bar above a table that has a `selectColumn`. Pass the hidden fields and buttons as children. */
export const SelectionBar: FC<PropsWithChildren<SelectionBarProps>> = ({
  method,
  action,
  all,
  children,
}) => (
  <form id={FORM} class="bulk row" method={method} action={action}>
    <label class="check">
      <input type="checkbox" name="all" />
      {all}
    </label>
    <b data-selected />
    <span class="row end">{children}</span>
  </form>
);

export function selectColumn<Row>(
  name: string,
  of: (row: Row) => { value: string; label: string },
): Column<Row> {
  return {
    title: 'Select',
    kind: 'control',
    cell: (row) => {
      const { value, label } = of(row);
      return (
        <input
          type="checkbox"
          form={FORM}
          name={name}
          value={value}
          aria-label={`Select ${label}`}
        />
      );
    },
  };
}

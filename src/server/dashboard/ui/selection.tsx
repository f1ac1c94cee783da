import type { FC, PropsWithChildren } from 'hono/jsx';

import type { Column } from './table';

/** The checkboxes name their form by this ID, because rows contain forms of their own. */
const FORM = 'selection';

interface SelectionBarProps {
  readonly method: 'get' | 'post';
  readonly action: string;
  /** The label of the field `all`, which extends the selection to every page. */
  readonly all: string;
}

/** The header of a card whose table has a `selectColumn`. Its children are the fields and buttons. */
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
    head: (
      <input type="checkbox" aria-label="Select this page" data-select-page data-scripted hidden />
    ),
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

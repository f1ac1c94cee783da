import type { FC, PropsWithChildren } from 'hono/jsx';

import { Icon, type IconName } from './icons';
import { entriesOf, link, type Params } from './links';
import { useView } from './view';

interface ButtonLook {
  readonly icon?: IconName | undefined;
  /** Any of the classes `primary`, `danger`, `small` and `quiet`. */
  readonly look?: string | undefined;
}

export const LinkButton: FC<PropsWithChildren<ButtonLook & { href: string }>> = ({
  href,
  icon,
  look = '',
  children,
}) => (
  <a class={`button ${look}`} href={href}>
    {icon && <Icon name={icon} />}
    {children}
  </a>
);

export const Hidden: FC<{ fields: Params }> = ({ fields }) => (
  <>
    {entriesOf(fields).map(([name, value]) => (
      <input type="hidden" name={name} value={value} />
    ))}
  </>
);

/** A button that posts `fields` to `action` and then returns to the current screen. Hidden from read-only users. */
export const ActionButton: FC<
  PropsWithChildren<ButtonLook & { action: string; fields: Params }>
> = ({ action, fields, icon, look = '', children }) => {
  const { mayAct, here } = useView();
  if (!mayAct) return null;
  return (
    <form method="post" action={action} data-key={link(action, fields)}>
      <Hidden fields={{ back: here, ...fields }} />
      <button class={`button ${look}`}>
        {icon && <Icon name={icon} />}
        {children}
      </button>
    </form>
  );
};

export interface Choice {
  readonly title: string;
  readonly href: string;
  readonly isCurrent: boolean;
}

export const Segments: FC<{ label: string; choices: readonly Choice[] }> = ({ label, choices }) => (
  <nav class="segments" aria-label={label}>
    {choices.map(({ title, href, isCurrent }) => (
      <a href={href} aria-current={isCurrent ? 'true' : undefined}>
        {title}
      </a>
    ))}
  </nav>
);

interface SelectProps {
  readonly label: string;
  readonly name: string;
  readonly value: string | undefined;
  readonly options: readonly (readonly [value: string, title: string])[];
}

export const Select: FC<SelectProps> = ({ label, name, value: current = '', options }) => (
  <label class="field">
    {label}
    <select name={name}>
      {options.map(([value, title]) => (
        <option value={value} selected={value === current}>
          {title}
        </option>
      ))}
    </select>
  </label>
);

interface RadiosProps extends Omit<SelectProps, 'options'> {
  readonly options: readonly (readonly [value: string, title: string, detail: string])[];
}

export const Radios: FC<RadiosProps> = ({ label, name, value: current = '', options }) => (
  <fieldset class="radios">
    <legend>{label}</legend>
    {options.map(([value, title, detail]) => (
      <label class="check">
        <input type="radio" name={name} value={value} checked={value === current} />
        <span>
          {title} <small>{detail}</small>
        </span>
      </label>
    ))}
  </fieldset>
);

interface FilterBarProps {
  readonly textLabel: string;
  readonly values: Partial<Record<'text' | 'queue' | 'tenant', string | undefined>>;
  /** An empty name stands for all queues. */
  readonly queues: readonly string[];
  /** Suggestions for a text field, because there may be more tenants than a menu can hold. */
  readonly tenants: readonly string[];
  /** The URL of the unfiltered list, if a filter is set. */
  readonly clearHref: string | false;
}

/** The filters of a list of tasks or dead letters. Pass further fields as children. */
export const FilterBar: FC<PropsWithChildren<FilterBarProps>> = (props) => {
  const { textLabel, values, queues, tenants, clearHref, children } = props;
  const options = queues.map((name) => [name, name || 'All'] as const);
  return (
    <form class="row" aria-label="Filters">
      <label class="field grow">
        <Icon name="search" />
        <span class="hidden">{textLabel}</span>
        <input name="text" value={values.text ?? ''} placeholder={textLabel} />
      </label>
      <Select label="Queue" name="queue" value={values.queue} options={options} />
      {(tenants.length > 0 || values.tenant) && (
        <label class="field">
          Tenant
          <input
            name="tenant"
            value={values.tenant ?? ''}
            list="tenants"
            size={10}
            placeholder="All"
            autocomplete="off"
          />
        </label>
      )}
      <datalist id="tenants">
        {tenants.map((tenant) => (
          <option value={tenant} />
        ))}
      </datalist>
      {children}
      <button class="button">Apply</button>
      {clearHref && (
        <LinkButton look="quiet" href={clearHref}>
          Clear filters
        </LinkButton>
      )}
    </form>
  );
};

/** A compact Pause or Resume button for a table row. */
export const PauseButton: FC<{ fields: Params; name: string; isPaused: boolean }> = ({
  fields,
  name,
  isPaused,
}) => (
  <ActionButton
    action={isPaused ? 'resume' : 'pause'}
    fields={fields}
    icon={isPaused ? 'play' : 'pause'}
    look={isPaused ? 'small' : 'small quiet'}
  >
    {isPaused ? 'Resume' : 'Pause'}
    <span class="hidden"> {name}</span>
  </ActionButton>
);

import type { INodeProperties, NodePropertyTypes } from 'n8n-workflow';

import { AMOUNTS } from '../../../nodes/lib/forms/rateLimitFields';
import { code } from '../markdown';
import { choicesOf, type FormField } from './formFields';

const TYPE_NAMES: Partial<Record<NodePropertyTypes, string>> = {
  boolean: 'Switch',
  collection: 'Group',
  dateTime: 'Date and time',
  json: 'JSON',
  multiOptions: 'Multiple choice',
  number: 'Number',
  options: 'Choice',
  resourceLocator: 'Name',
  string: 'String',
};

/**
 * Options whose `default` has no effect until a user adds the option to the node. All USD amounts also work this way.
 */
const PREFILLED_ONLY: ReadonlySet<string> = new Set([
  ...AMOUNTS.map(([label]) => label),
  'Dead Letters per Second',
  'Delay (Minutes)',
  'Delay (Seconds)',
  'Dry Run',
  'Estimate',
  'Max Concurrent Calls',
  'Max Dead Letters',
  'Max Output Tokens',
  'Max Queue Length',
  'Newer Than (Minutes)',
  'Older Than (Minutes)',
  'Priority',
  'Remove Deadline',
  'Retry After (Seconds)',
  'Tenant',
  'Virtual Host',
]);

const formatNumber = (value: number): string =>
  value.toLocaleString('en', { useGrouping: value >= 10_000 });

/** The type of a field with its range, such as "Number, 1 to 2000". */
export function typeOf({ type, typeOptions = {}, required }: INodeProperties): string {
  const { minValue, maxValue, password } = typeOptions;
  const upper = maxValue === undefined ? 'or more' : `to ${formatNumber(maxValue)}`;
  const range = minValue !== undefined && `${formatNumber(minValue)} ${upper}`;
  const name = password ? 'Secret' : (TYPE_NAMES[type] ?? type);
  return [name, range, required && 'required'].filter(Boolean).join(', ');
}

/** The value that applies when a user leaves the field alone. */
export function defaultOf({ property, asTool, isAdded }: FormField): string {
  const { displayName, type } = property;
  if (isAdded && (PREFILLED_ONLY.has(displayName) || displayName.includes('(USD'))) {
    return type === 'boolean' ? 'Off' : 'Not set';
  }
  return formatDefault(property) + (asTool ? `<br>As a tool: ${formatDefault(asTool)}` : '');
}

function formatDefault(property: INodeProperties): string {
  const value: unknown = property.default;
  const chosen = choicesOf(property).filter((choice) => [value].flat().includes(choice.value));
  if (chosen.length > 0) return chosen.map(({ name }) => name).join(', ');
  if (typeof value === 'boolean') return value ? 'On' : 'Off';
  if (typeof value === 'number') return formatNumber(value);
  if (typeof value !== 'string' || ['', '{}', '[]'].includes(value)) return 'Not set';
  if (value.includes('$fromAI')) return 'set by the model';
  return code(value.replace(/^=/, '').replace(/\s+/g, ' '));
}

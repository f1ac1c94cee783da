import type {
  INodeProperties,
  INodePropertyCollection,
  INodePropertyOptions,
  INodeTypeDescription,
} from 'n8n-workflow';

import { agentSwarmDescription } from '../../nodes/AgentSwarm/description';
import { monitorTriggerDescription } from '../../nodes/AgentSwarmMonitorTrigger/description';
import { triggerDescription } from '../../nodes/AgentSwarmTrigger/description';
import { rateLimitedChatModelDescription } from '../../nodes/RateLimitedChatModel/description';
import { runInParallelDescription } from '../../nodes/RunInParallel/description';
import { AMOUNTS } from '../../nodes/shared/rateLimitFields';
import { CURRENT_VERSION } from '../../nodes/shared/versions';

/** Options whose first value is only a suggestion: not added, they have no effect. The same applies to all amounts in USD. */
const SUGGESTED: ReadonlySet<string> = new Set([
  ...AMOUNTS.map(([label]) => label),
  ...['Max Concurrent Calls', 'Estimate', 'Virtual Host'],
  ...['Delay (Seconds)', 'Delay (Minutes)', 'Retry After (Seconds)'],
  ...['Max Queue Length', 'Older Than (Minutes)', 'Newer Than (Minutes)'],
  ...['Dry Run', 'Max Dead Letters', 'Dead Letters per Second', 'Remove Deadline'],
]);

const NODES = [
  triggerDescription,
  monitorTriggerDescription,
  rateLimitedChatModelDescription,
  runInParallelDescription,
];

/** A collection with so many options stands on its own if several nodes or operations have it. */
const MANY = 8;

interface Row {
  readonly label: string;
  /** With the names of the collections around it, such as `retries.maxAttempts`. */
  readonly path: string;
  /** What holds without the field. */
  readonly value: string;
}

/** docs/fields.md: the names of all fields, and what holds without them, from the descriptions that n8n shows. */
export function renderFields(): string {
  const all = [...NODES, agentSwarmDescription].flatMap(({ properties }) => properties);
  const shared = sharedCollections(all);
  const rowsIn = (fields: readonly INodeProperties[], path = '') =>
    fields.flatMap((field) => rowsOf(field, shared, path));
  return [
    '# Fields',
    `The parameters of node version ${CURRENT_VERSION}, for workflows written as JSON. ` +
      'A name is a path: `options.retries.values.maxAttempts` is Options > Retries > Max Attempts. The last column is the value that applies when a parameter is missing, with the other choices in brackets. An empty cell means unset or off.',
    'Queue and Rate Limit are objects, such as `{"__rl": true, "mode": "name", "value": "documents"}`.',
    ...NODES.flatMap(({ displayName, name, properties }) => [
      `## ${displayName}`,
      `Node \`${name}\`.`,
      table(rowsIn(properties)),
    ]),
    `## ${agentSwarmDescription.displayName}`,
    `Node \`${agentSwarmDescription.name}\`. Each \`resource\` with its values of \`operation\`:`,
    operations(agentSwarmDescription),
    'The fields of all operations. [Run in Parallel](#run-in-parallel) has those that are missing here.',
    table(
      without(
        operationRows(agentSwarmDescription, rowsIn),
        rowsIn(runInParallelDescription.properties),
      ),
    ),
    ...[...shared.values()].flatMap(({ title, options }) => [
      `## ${title}`,
      table(rowsIn(options, '.').map((row) => ({ ...row, path: row.path.slice(1) }))),
    ]),
    'Made by `npm run docs` from the forms of the nodes.\n',
  ].join('\n\n');
}

interface Shared {
  readonly title: string;
  readonly options: readonly INodeProperties[];
}

type SharedCollections = ReadonlyMap<string, Shared>;

const idOf = ({ options }: INodeProperties) => JSON.stringify(options);

/** Long collections that occur several times, under the shortest of their names. */
function sharedCollections(fields: readonly INodeProperties[]): SharedCollections {
  const found = new Map<string, Shared>();
  const titles = new Map<string, string>();
  for (const field of fields.flatMap(withInner)) {
    const options = innerOf(field);
    if (field.type !== 'collection' || options.length < MANY) continue;
    const id = idOf(field);
    const earlier = titles.get(id);
    const title =
      earlier && earlier.length < field.displayName.length ? earlier : field.displayName;
    if (earlier) found.set(id, { title, options });
    titles.set(id, title);
  }
  return found;
}

function withInner(field: INodeProperties): INodeProperties[] {
  return [field, ...innerOf(field).flatMap(withInner)];
}

/** The fields in a collection. */
function innerOf({ type, options }: INodeProperties): INodeProperties[] {
  if (type === 'collection') return options as INodeProperties[];
  if (type !== 'fixedCollection') return [];
  return (options as INodePropertyCollection[]).flatMap(({ values }) => values);
}

function operations({ properties }: INodeTypeDescription): string {
  return properties
    .filter(({ name }) => name === 'operation')
    .map((field) => `- \`${shownFor(field, 'resource')}\`: ${choices(field).join(', ')}`)
    .join('\n');
}

const choices = ({ options }: INodeProperties) =>
  ((options ?? []) as INodePropertyOptions[]).map(({ value }) => `\`${value}\``);

const shownFor = ({ displayOptions }: INodeProperties, name: string) =>
  textOf(displayOptions?.show?.[name]?.[0]);

const textOf = (given: unknown) => (typeof given === 'string' ? given : JSON.stringify(given));

const without = (rows: readonly Row[], others: readonly Row[]) =>
  rows.filter((row) => !others.some(({ path, value }) => path === row.path && value === row.value));

/** The fields of all operations by their labels, each once. Where one has several defaults, it names the operations. */
function operationRows(
  { properties }: INodeTypeDescription,
  rowsIn: (fields: readonly INodeProperties[]) => Row[],
): Row[] {
  const found = new Map<string, { row: Row; operations: Set<string> }>();
  for (const field of properties) {
    if (['resource', 'operation'].includes(field.name) || isShownAt(field, '@tool', true)) continue;
    for (const row of rowsIn([field])) {
      const id = JSON.stringify(row);
      const same = found.get(id) ?? { row, operations: new Set() };
      found.set(id, same);
      same.operations.add(`\`${shownFor(field, 'operation')}\``);
    }
  }
  const all = [...found.values()];
  return all
    .map(({ row, operations }) => {
      const isOnly = all.filter((other) => other.row.path === row.path).length === 1;
      return isOnly ? row : { ...row, label: `${row.label} of ${[...operations].join(', ')}` };
    })
    .sort((a, b) => a.label.localeCompare(b.label));
}

function isShownAt({ displayOptions }: INodeProperties, name: string, value: unknown): boolean {
  return displayOptions?.show?.[name]?.includes(value as string) ?? false;
}

const table = (rows: readonly Row[]) =>
  [
    '| field | name | if missing |',
    '| --- | --- | --- |',
    ...rows.map(({ label, path, value }) => `| ${label} | \`${path}\` | ${value} |`),
  ].join('\n');

/** One row for each field, and for each in a collection. */
function rowsOf(field: INodeProperties, shared: SharedCollections, around = ''): Row[] {
  const { type, name } = field;
  const label = field.displayName;
  if (type === 'notice' || type === 'hidden') return [];
  const path = around + name;
  const title = shared.get(idOf(field))?.title;
  if (title)
    return [{ label, path, value: `see [${title}](#${title.toLowerCase().replaceAll(' ', '-')})` }];
  if (type === 'fixedCollection') {
    const all = field.options as INodePropertyCollection[];
    return all.flatMap((one) =>
      one.values.flatMap((inner) => rowsOf(inner, shared, `${path}.${one.name}.`)),
    );
  }
  const inner = innerOf(field);
  if (inner.length > 0) return inner.flatMap((one) => rowsOf(one, shared, `${path}.`));
  const isSuggested = around !== '' && (SUGGESTED.has(label) || label.includes('(USD'));
  return [{ label, path, value: isSuggested ? '' : defaultOf(field) }];
}

/** The default of a multiple choice, by the options that it leaves out. */
function selectionOf(
  selected: unknown[],
  options: NonNullable<INodeProperties['options']>,
): string {
  if (selected.length === 0) return '';
  const others = options.filter((option) => 'value' in option && !selected.includes(option.value));
  return others.length === 0 ? 'all' : `all but ${others.map(({ name }) => name).join(', ')}`;
}

/** What holds without a field. */
function defaultOf(field: INodeProperties): string {
  const { type, default: given, typeOptions, options } = field;
  if (type === 'resourceLocator' || ['', '{}', '[]', null, false].includes(given as string))
    return '';
  // A default below the minimum forces the user to enter a value.
  if (Number(given) < (typeOptions?.minValue ?? -Infinity)) return '';
  if (type === 'multiOptions') return selectionOf(given as unknown[], options ?? []);
  const value = `\`${textOf(given).replace(/\s+/g, ' ').replaceAll('|', '\\|')}\``;
  if (type !== 'options') return type === 'boolean' ? 'on' : value;
  const others = choices(field).filter((other) => other !== value);
  return `${value} (${others.join(', ')})`;
}

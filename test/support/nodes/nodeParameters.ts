import type { INode, INodeParameters, INodeProperties } from 'n8n-workflow';

import { triggerDescription } from '../../../nodes/AgentSwarmTrigger/description';
import { flattenFields } from '../../../nodes/lib/forms/fields';
import { behaviourOf } from '../../../nodes/lib/forms/versions';
import type { FrozenField } from '../../../nodes/lib/legacyForms/frozenForm';
import { TRIGGER, TRIGGER_COLLECTIONS } from '../../../nodes/lib/legacyForms/trigger';
import { NEWEST_VERSION, offeredIn } from './nodeVersions';

type Values = Record<string, unknown>;

const COLLECTIONS = ['options', 'retries', 'broker'];

function pathIn(fields: readonly INodeProperties[], name: string): string[] | undefined {
  for (const field of fields) {
    if (field.type === 'collection' && COLLECTIONS.includes(field.name)) {
      const path = pathIn(field.options as INodeProperties[], name);
      if (path) return [field.name, ...path];
    } else if (field.options?.[0]?.name === 'values') {
      const inner = flattenFields([field]).slice(1);
      if (inner.some((one) => one.name === name)) return [field.name, 'values'];
    } else if (field.name === name) return [];
  }
  return undefined;
}

/** Lists the values of a trigger's fields, those in collections first. */
function flatten(values: object): [string, unknown][] {
  const nested: [string, unknown][] = [];
  const plain: [string, unknown][] = [];
  for (const [name, value] of Object.entries(values as Record<string, Values | undefined>)) {
    if (typeof value?.values === 'object') nested.push(...Object.entries(value.values as Values));
    else if (COLLECTIONS.includes(name)) nested.push(...flatten(value ?? {}));
    else plain.push([name, value]);
  }
  return [...nested, ...plain];
}

/**
 * Returns where a trigger field is nested in the parameters of the given node version, such as `['options']`. The path
 * is empty for a top-level field.
 */
function pathOf(name: string, typeVersion: number): string[] {
  if (!behaviourOf({ typeVersion }).hasGroupedForm) {
    const has = (collection: string) => name in ((TRIGGER[collection] as FrozenField).fields ?? {});
    return has('rateLimit') ? ['rateLimit', 'chosen'] : TRIGGER_COLLECTIONS.filter(has).slice(0, 1);
  }
  return pathIn(offeredIn(typeVersion, triggerDescription.properties), name) ?? [];
}

/**
 * Nests flat trigger fields as the given node version expects, so that tests can simply write `{ maxAttempts: 1 }`.
 *
 * @param fields values by field name. Values may also be given in `fields.options`, either flat or nested as in
 *   version 3 or 4. If a field is in both places, the top-level value wins
 */
export function triggerParameters(fields: object, typeVersion = NEWEST_VERSION): INodeParameters {
  const parameters: Values = {};
  for (const [name, value] of flatten(fields)) {
    // The versions without these options always output whole tasks, and have no quick retries.
    const isOfGroupedForm = name === 'itemShape' || name === 'quickRetries';
    if (isOfGroupedForm && !behaviourOf({ typeVersion }).hasGroupedForm) continue;
    const path = pathOf(name, typeVersion);
    path.reduce((at, step) => (at[step] ??= {}) as Values, parameters)[name] = value;
  }
  return parameters as INodeParameters;
}

/** Makes Run in Parallel output a report for each task, as its versions before 5 do by default. */
export function asReports<P extends object>(parameters: P, typeVersion = NEWEST_VERSION): P {
  if (!behaviourOf({ typeVersion }).hasNewDefaults) return parameters;
  const { options } = parameters as { options?: object };
  return { ...parameters, options: { parallelOutput: 'reports', ...options } };
}

/**
 * Shortens the initial retry backoff to one second, and makes each failure use an attempt, unless `fields` says otherwise.
 */
export const retrySoon = (fields: Values): Values => ({
  initialBackoffSeconds: 1,
  quickRetries: false,
  ...Object.fromEntries(flatten(fields)),
});

/**
 * Nests the fields of Rate-Limited Chat Model as the given node version expects. From version 3, `prices` and
 * `reuseAnswers` are under `options`.
 */
export function modelParameters(fields: object, typeVersion = NEWEST_VERSION): INodeParameters {
  const { options: given = {}, ...top } = fields as Values & { options?: Values };
  const { prices: group, reuseAnswers: option, ...options } = given;
  const { prices = (group as Values | undefined)?.values, reuseAnswers = option, ...others } = top;
  const parameters = behaviourOf({ typeVersion }).hasGroupedForm
    ? { ...others, options: { ...options, reuseAnswers, prices: prices && { values: prices } } }
    : { ...others, prices, reuseAnswers, options };
  return parameters as INodeParameters;
}

/** Converts a node from the newest version to `typeVersion`, moving its parameters to that version's layout. */
export const atVersion = <N extends Pick<INode, 'type' | 'parameters'>>(
  node: N,
  typeVersion: number,
): N => ({
  ...node,
  typeVersion,
  ...(node.type.endsWith('.rateLimitedChatModel') && {
    parameters: modelParameters(node.parameters, typeVersion),
  }),
  ...(node.type.endsWith('.agentSwarmTrigger') && {
    parameters: triggerParameters(node.parameters, typeVersion),
  }),
});

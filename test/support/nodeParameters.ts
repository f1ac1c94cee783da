import type { INode, INodeParameters } from 'n8n-workflow';

import { triggerForm } from '../../nodes/AgentSwarmTrigger/description';
import type { FrozenField } from '../../nodes/legacy/frozenForm';
import { TRIGGER, TRIGGER_COLLECTIONS } from '../../nodes/legacy/trigger';
import { flattenFields, type Property } from '../../nodes/shared/fields';
import { behaviourOf } from '../../nodes/shared/versions';
import { NEWEST_VERSION } from './nodeVersions';

type Values = Record<string, unknown>;

const OPTIONS = triggerForm.options.options as Property[];

const isGroup = ({ options }: Property) => options?.[0]?.name === 'values';

/**
 * Returns where a trigger field is nested in the parameters of the given node version, such as `['options']`. The path
 * is empty for a top-level field.
 */
function pathOf(name: string, typeVersion: number): string[] {
  if (!behaviourOf({ typeVersion }).hasGroupedForm) {
    const has = (collection: string) => name in ((TRIGGER[collection] as FrozenField).fields ?? {});
    return has('rateLimit') ? ['rateLimit', 'chosen'] : TRIGGER_COLLECTIONS.filter(has).slice(0, 1);
  }
  const group = OPTIONS.filter(isGroup).find((one) =>
    flattenFields([one])
      .slice(1)
      .some((field) => field.name === name),
  );
  if (group) return ['options', group.name, 'values'];
  return OPTIONS.some((option) => option.name === name && !isGroup(option)) ? ['options'] : [];
}

/**
 * Nests flat trigger fields as the given node version expects, so that tests can simply write `{ maxAttempts: 1 }`.
 *
 * @param fields values by field name. Values may also be given in `fields.options`, either flat or nested as in the
 *   newest version. If a field is in both places, the top-level value wins
 */
export function triggerParameters(fields: object, typeVersion = NEWEST_VERSION): INodeParameters {
  const { options = {}, ...others } = fields as { options?: Record<string, Values | undefined> };
  const ofOptions = Object.entries(options).flatMap(([name, value]) =>
    Object.entries(
      typeof value?.values === 'object' ? (value.values as Values) : { [name]: value },
    ),
  );
  const parameters: Values = {};
  for (const [name, value] of [...ofOptions, ...Object.entries(others)]) {
    const path = pathOf(name, typeVersion);
    path.reduce((at, step) => (at[step] ??= {}) as Values, parameters)[name] = value;
  }
  return parameters as INodeParameters;
}

/** Shortens the initial retry backoff to one second, unless `fields` sets it. */
export const retrySoon = (fields: Values): Values => ({
  ...fields,
  options: { initialBackoffSeconds: 1, ...(fields.options as object | undefined) },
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

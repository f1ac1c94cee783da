import {
  type INodeCredentialDescription,
  type INodeProperties,
  type INodeTypeDescription,
  NodeHelpers,
} from 'n8n-workflow';

import { rabbitMqCredential, redisCredential } from '../shared/credentials';
import { shownIf } from '../shared/fields';
import { withToolDefaults } from '../shared/toolFields';
import { CURRENT_VERSION, LEGACY_VERSIONS } from '../shared/versions';
import { CHAT_MODEL } from './chatModel';
import { DEAD_LETTER } from './deadLetterOperations';
import { type FrozenForm, type FrozenOperations, withWording } from './frozenForm';
import { MONITOR_TRIGGER } from './monitorTrigger';
import { COST, GROUP, PAYLOAD, QUEUE, RATE_LIMIT } from './otherOperations';
import { RUN_IN_PARALLEL } from './runInParallel';
import { inTabs } from './settingsTab';
import { TASK } from './taskOperations';
import { TRIGGER } from './trigger';

/** A node's versions before 3. */
interface Legacy {
  readonly versions: readonly number[];
  readonly credentials: readonly INodeCredentialDescription[];
  /** @param current the fields that supply the wording */
  properties(current: readonly INodeProperties[]): INodeProperties[];
}

/** Fields that all versions share. The node picker would list the actions of a second Resource field again. */
const SHARED = ['resource', 'operation', 'toolDescription'];

/**
 * One description for all versions, in which each field and credential names its versions. A VersionedNodeType would break
 * tools: n8n 2.0 caches a tool's description by name, so every version would get the form of the first that it loads.
 */
export function withLegacy(current: INodeTypeDescription, legacy: Legacy): INodeTypeDescription {
  const { properties, credentials = [] } = current;
  return {
    ...current,
    version: [...legacy.versions, CURRENT_VERSION],
    credentials: [
      ...credentials.map((one) => onlyIn([CURRENT_VERSION], one)),
      ...legacy.credentials.map((one) => onlyIn(LEGACY_VERSIONS, one)),
    ],
    properties: [
      ...properties.map((one) =>
        SHARED.includes(one.name) ? one : onlyIn([CURRENT_VERSION], one),
      ),
      ...legacy.properties(properties).map((one) => onlyIn(versionsOf(one), one)),
    ],
  };
}

/** The version comes first: n8n skips the remaining conditions when one refers to a field that holds an expression. */
function onlyIn<T extends INodeProperties | INodeCredentialDescription>(
  versions: number[],
  shown: T,
): T {
  const { '@version': _replaced, ...others } = shown.displayOptions?.show ?? {};
  return {
    ...shown,
    displayOptions: { ...shown.displayOptions, show: { '@version': versions, ...others } },
  };
}

/** The legacy versions that meet the field's own condition. */
function versionsOf(field: INodeProperties): number[] {
  const condition = field.displayOptions?.show?.['@version'] ?? LEGACY_VERSIONS;
  const byVersion = { ...field, displayOptions: { show: { '@version': condition } } };
  return LEGACY_VERSIONS.filter((typeVersion) =>
    NodeHelpers.displayParameter({}, byVersion, { typeVersion }, null),
  );
}

const build = (form: FrozenForm, current: readonly INodeProperties[]): INodeProperties[] =>
  inTabs(withToolDefaults(withWording(form, current)));

const legacyOf = (form: FrozenForm): Legacy => ({
  versions: LEGACY_VERSIONS,
  credentials: [rabbitMqCredential, redisCredential],
  properties: (current) => build(form, current),
});

export const LEGACY_TRIGGER = legacyOf(TRIGGER);
export const LEGACY_MONITOR_TRIGGER = legacyOf(MONITOR_TRIGGER);
export const LEGACY_CHAT_MODEL: Legacy = {
  ...legacyOf(CHAT_MODEL),
  credentials: [redisCredential],
};
export const LEGACY_RUN_IN_PARALLEL: Legacy = { ...legacyOf(RUN_IN_PARALLEL), versions: [2, 2.1] };

export const RESOURCES: Readonly<Record<string, FrozenOperations>> = {
  task: TASK,
  deadLetter: DEAD_LETTER,
  rateLimit: RATE_LIMIT,
  cost: COST,
  group: GROUP,
  payload: PAYLOAD,
  queue: QUEUE,
};

const AGENT_SWARM_CREDENTIALS: INodeCredentialDescription[] = [
  {
    ...rabbitMqCredential,
    // `hide` instead of `show`: if the conditions of credentials name all values of a field, the editor takes that field
    // for the authentication selector and hides it.
    displayOptions: {
      show: { resource: ['task', 'deadLetter'] },
      hide: {
        operation: Object.keys(TASK).filter(
          (name) => !['dispatch', 'fanOut', 'handOff'].includes(name),
        ),
      },
    },
  },
  // Dispatch sends small messages without Redis.
  { ...redisCredential, required: false },
];

export const LEGACY_AGENT_SWARM: Legacy = {
  versions: LEGACY_VERSIONS,
  credentials: AGENT_SWARM_CREDENTIALS,
  properties: (current) =>
    Object.entries(RESOURCES).flatMap(([resource, operations]) =>
      Object.entries(operations).flatMap(([operation, form]) => {
        const wording = shownFor(shownFor(current, 'resource', resource), 'operation', operation);
        const show = { resource: [resource], operation: [operation] };
        return build(form, wording).map((field) => shownIf(show, field));
      }),
    ),
};

const shownFor = (
  fields: readonly INodeProperties[],
  name: string,
  value: string,
): INodeProperties[] =>
  fields.filter(({ displayOptions }) => displayOptions?.show?.[name]?.includes(value));

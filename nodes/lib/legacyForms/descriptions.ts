import {
  type INodeCredentialDescription,
  type INodeProperties,
  type INodeTypeDescription,
  NodeHelpers,
} from 'n8n-workflow';

import { rabbitMqCredential, redisCredential } from '../forms/credentials';
import { shownIf } from '../forms/fields';
import { withToolDefaults } from '../forms/toolFields';
import { LEGACY_VERSIONS, versionsWith, versionsWithout } from '../forms/versions';
import { CHAT_MODEL } from './chatModel';
import { DEAD_LETTER } from './deadLetterOperations';
import { type FrozenForm, type FrozenOperations, withWording } from './frozenForm';
import { MONITOR_TRIGGER } from './monitorTrigger';
import { COST, GROUP, PAYLOAD, QUEUE, RATE_LIMIT } from './otherOperations';
import { RUN_IN_PARALLEL } from './runInParallel';
import { inTabs } from './settingsTab';
import { TASK } from './taskOperations';
import { TRIGGER } from './trigger';

/** Describes the legacy versions (before 3) of a node. */
interface Legacy {
  readonly versions: readonly number[];
  readonly credentials: readonly INodeCredentialDescription[];
  /** @param current the current version's fields, from which labels and descriptions are copied */
  properties(current: readonly INodeProperties[]): INodeProperties[];
}

/**
 * Fields that are declared once for all versions. With a second Resource field, n8n's node picker would list every
 * action twice.
 */
const SHARED = ['resource', 'operation', 'toolDescription'];

/**
 * Merges all versions of a node into one description, in which each field and credential is restricted to its versions.
 * A `VersionedNodeType` would break tools: n8n 2.0 caches a tool's description by name, so all versions would get the
 * form of whichever version loads first.
 */
export function withLegacy(current: INodeTypeDescription, legacy: Legacy): INodeTypeDescription {
  const { properties, credentials = [] } = current;
  const later = versionsWith('hasGroupedForm');
  return {
    ...current,
    version: [...legacy.versions, ...later],
    credentials: [
      ...credentials.map((one) => onlyIn(versionsWith('hasCombinedCredential'), one)),
      ...legacy.credentials.map((one) => onlyIn(versionsWithout('hasCombinedCredential'), one)),
    ],
    properties: [
      ...properties.map((one) => (SHARED.includes(one.name) ? one : onlyIn(later, one))),
      ...legacy.properties(properties).map((one) => onlyIn(LEGACY_VERSIONS, one)),
    ],
  };
}

/**
 * Restricts a field or credential to those of `versions` that satisfy its own `@version` condition. `@version` must be
 * the first condition, because n8n skips the remaining conditions once it reaches a field that holds an expression.
 */
function onlyIn<T extends INodeProperties | INodeCredentialDescription>(
  versions: number[],
  shown: T,
): T {
  const { '@version': own = versions, ...others } = shown.displayOptions?.show ?? {};
  const byVersion = { ...shown, displayOptions: { show: { '@version': own } } };
  const kept = versions.filter((typeVersion) =>
    NodeHelpers.displayParameter({}, byVersion, { typeVersion }, null),
  );
  return {
    ...shown,
    displayOptions: { ...shown.displayOptions, show: { '@version': kept, ...others } },
  };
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
    // Use `hide` rather than `show` for `operation`. If every operation were listed under `show` in the credentials,
    // n8n's editor would mistake the Operation field for an authentication selector and hide it.
    displayOptions: {
      show: { resource: ['task', 'deadLetter'] },
      hide: {
        operation: Object.keys(TASK).filter(
          (name) => !['dispatch', 'fanOut', 'handOff'].includes(name),
        ),
      },
    },
  },
  // Redis is optional, because Dispatch can send small messages without it.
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

import type {
  INodeCredentialDescription,
  INodeProperties,
  INodeTypeDescription,
} from 'n8n-workflow';

import { rabbitMqCredential, redisCredential } from '../shared/credentials';
import { shownIf } from '../shared/fields';
import { withToolDefaults } from '../shared/toolFields';
import { LEGACY_VERSIONS } from '../shared/versions';
import { CHAT_MODEL } from './chatModel';
import { DEAD_LETTER } from './deadLetterOperations';
import { choiceOf, type FrozenForm, withWording } from './frozenForm';
import { MONITOR_TRIGGER } from './monitorTrigger';
import { COST, GROUP, PAYLOAD, QUEUE, RATE_LIMIT } from './otherOperations';
import { RUN_IN_PARALLEL } from './runInParallel';
import { inTabs } from './settingsTab';
import { TASK } from './taskOperations';
import { TRIGGER } from './trigger';

/** Makes the description of a node's versions before 3 from that of its current version. */
type Describe = (current: INodeTypeDescription) => INodeTypeDescription;

const BOTH_SERVERS = [rabbitMqCredential, redisCredential];

const build = (form: FrozenForm, current: readonly INodeProperties[]): INodeProperties[] =>
  inTabs(withToolDefaults(withWording(form, current)));

const describe =
  (
    form: FrozenForm,
    credentials: INodeCredentialDescription[],
    version = LEGACY_VERSIONS,
  ): Describe =>
  ({ hints: _hints, ...current }) => ({
    ...current,
    version,
    credentials,
    properties: build(form, current.properties),
  });

export const legacyTrigger = describe(TRIGGER, BOTH_SERVERS);
export const legacyMonitorTrigger = describe(MONITOR_TRIGGER, BOTH_SERVERS);
export const legacyChatModel = describe(CHAT_MODEL, [redisCredential]);
export const legacyRunInParallel = describe(RUN_IN_PARALLEL, BOTH_SERVERS, [2, 2.1]);

/** Each resource with its operations and its default operation. */
export const RESOURCES = [
  ['task', TASK, 'dispatch'],
  ['deadLetter', DEAD_LETTER, 'getMany'],
  ['rateLimit', RATE_LIMIT, 'waitForCapacity'],
  ['cost', COST, 'get'],
  ['group', GROUP, 'get'],
  ['payload', PAYLOAD, 'store'],
  ['queue', QUEUE, 'retryNow'],
] as const;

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

export const legacyAgentSwarm: Describe = ({ hints: _hints, ...current }) => {
  const resources = RESOURCES.map(([resource]) => resource);
  const properties = RESOURCES.flatMap(([resource, operations, first]) => {
    const ofResource = shownFor(current.properties, 'resource', resource);
    return [
      selector(ofResource, 'operation', Object.keys(operations), first),
      ...Object.entries(operations).flatMap(([operation, form]) => {
        const fields = shownFor(ofResource, 'operation', operation);
        const show = { resource: [resource], operation: [operation] };
        return [
          ...fields.filter(({ name }) => name === 'toolDescription'),
          ...build(form, fields).map((field) => shownIf(show, field)),
        ];
      }),
    ];
  });
  return {
    ...current,
    version: LEGACY_VERSIONS,
    credentials: AGENT_SWARM_CREDENTIALS,
    properties: [selector(current.properties, 'resource', resources, 'task'), ...properties],
  };
};

const shownFor = (
  fields: readonly INodeProperties[],
  name: string,
  value: string,
): INodeProperties[] =>
  fields.filter(({ displayOptions }) => displayOptions?.show?.[name]?.includes(value));

/** The current Resource or Operation field, with the frozen choices and default. */
function selector(
  fields: readonly INodeProperties[],
  name: string,
  values: readonly string[],
  first: string,
): INodeProperties {
  const field = fields.find((one) => one.name === name) as INodeProperties;
  return { ...field, options: values.map((value) => choiceOf(field, value)), default: first };
}

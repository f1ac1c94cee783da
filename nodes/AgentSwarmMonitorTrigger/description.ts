import { type INodeTypeDescription, NodeConnectionTypes } from 'n8n-workflow';

import { monitorSchema } from '../../src';
import { requiredCredentials } from '../shared/credentials';
import { field, propertiesOf } from '../shared/fields';
import { MINUTE_MS } from '../shared/parameters';
import { CURRENT_VERSION } from '../shared/versions';

const DEFAULTS = monitorSchema.parse({});

const watchFor = field.choices(
  'Watch For',
  'Problems that start the workflow, once when they begin and once when they end',
  {
    choices: {
      budget_almost_used: ['Budget Almost Exhausted', '80 % of a budget is spent'],
      budget_used_up: ['Budget Exhausted', 'Calls of models are refused until the day ends'],
      callbacks_failed: ['Callbacks Failed', 'A callback was given up or dropped'],
      dead_letters: ['Dead Letters', 'There are new dead letters'],
      lanes_exhausted: [
        'Lanes Exhausted',
        'The backlog of a tenant or key finds no spill lane, because all are in use or none can be declared',
      ],
      no_consumers: [
        'No Consumers',
        'Tasks wait and the queue has no consumer. Queues named in Queues must always have one.',
      ],
      outage: ['Outage', 'Executions fail in a row because a server that they need is unavailable'],
      rabbitmq_unavailable: [
        'RabbitMQ Unavailable',
        'The server does not respond or rejects the login',
      ],
      rate_limit_blocked: [
        'Rate Limit Blocked',
        'The provider asks to wait for minutes, a person paused the rate limit, or a rate limit named in Rate Limits does not exist',
      ],
      rate_limit_used_up: [
        'Rate Limit Exhausted',
        '90 % of a daily limit is used, or calls wait for a long time while half of a minute limit is used',
      ],
      redis_unavailable: ['Redis Unavailable', 'The server does not respond or rejects the login'],
      resume_failed: [
        'Resume Failed',
        'Executions that wait at Run in Parallel are not resumed when their tasks end',
      ],
      stalled: ['Stalled', 'Tasks wait and the queue has consumers, but nothing happens'],
      tasks_too_old: ['Tasks Too Old', 'Tasks have waited for too long'],
      too_many_tasks: ['Too Many Tasks', 'Too many tasks wait in a queue'],
      topology_missing: [
        'Topology Missing',
        'A trigger needs a queue or exchange that is missing, and may not declare it',
      ],
    },
    default: [...DEFAULTS.watch, 'budget_almost_used', 'budget_used_up'],
  },
);

const pageUrl = field.text(
  'Dashboard URL',
  'Address of the page of agent-swarm serve, for a link to the problem in each item',
  { placeholder: 'e.g. https://swarm.example.com' },
);

/** Sorted by subject, the most useful first. */
const options = field.options({
  maxWaitingTasks: field.number(
    'Max Waiting Tasks',
    'How many tasks may wait in one queue, including its lanes and tasks that triggers hold back',
    { min: 1, max: 100_000_000, default: DEFAULTS.depth },
  ),
  maxTaskAgeMinutes: field.number(
    'Max Task Age (Minutes)',
    'How long tasks may wait. Needs a published trigger.',
    { min: 1, max: 90 * 24 * 60, default: DEFAULTS.ageMs / MINUTE_MS },
  ),
  alertAfterSeconds: field.number(
    'Alert After (Seconds)',
    'How long a problem must last before the alert fires. Dead letters and outages fire at once.',
    { max: 86_400, default: DEFAULTS.beginMs / 1000 },
  ),
  stalledAfterMinutes: field.number(
    'Stalled After (Minutes)',
    'How long nothing may happen while tasks wait. Choose more than your longest execution takes.',
    { min: 1, max: 24 * 60, default: DEFAULTS.stalledMs / MINUTE_MS },
  ),
  resolveAfterSeconds: field.number(
    'Resolve After (Seconds)',
    'How long a problem must be gone before the alert is resolved',
    { max: 86_400, default: DEFAULTS.endMs / 1000 },
  ),
  resolveBelowPercent: field.number(
    'Resolve Below (Percent)',
    'Too Many Tasks, Tasks Too Old and daily rate limits are resolved below this share of their limit. This avoids repeated alerts for a value near the limit.',
    { min: 10, max: 100, default: DEFAULTS.endBelow * 100 },
  ),
  deadLettersResolvedAfterMinutes: field.number(
    'Dead Letters Resolved After (Minutes)',
    'The alert is resolved when no new dead letter has arrived for this time, or none is left',
    { max: 24 * 60, default: DEFAULTS.quietMs / MINUTE_MS },
  ),
  rateLimitUsedUpAfterMinutes: field.number(
    'Rate Limit Exhausted After (Minutes)',
    'How long calls must wait for a minute limit before it counts as used up. Short bursts are normal.',
    { max: 24 * 60, default: DEFAULTS.fullMs / MINUTE_MS },
  ),
  checkIntervalSeconds: field.number('Check Interval (Seconds)', 'Time between two checks', {
    min: 1,
    max: 3600,
    default: DEFAULTS.everyMs / 1000,
  }),
});

export const monitorForm = {
  watch: watchFor,
  queues: field.text(
    'Queues',
    'Queues to watch, separated by commas. Leave empty to watch all queues that an Agent Swarm Trigger has consumed with this Redis, in the virtual host of the RabbitMQ credential.',
    { placeholder: 'e.g. documents, invoices' },
  ),
  rateLimits: field.text(
    'Rate Limits',
    'Rate limits to watch, separated by commas. Leave empty to watch all.',
    { placeholder: 'e.g. gpt-5-mini' },
  ),
  pageUrl,
  options,
};

export const monitorTriggerDescription: INodeTypeDescription = {
  displayName: 'Agent Swarm Monitor Trigger',
  name: 'agentSwarmMonitorTrigger',
  icon: { light: 'file:agentSwarmMonitor.svg', dark: 'file:agentSwarmMonitor.dark.svg' },
  group: ['trigger'],
  version: CURRENT_VERSION,
  defaultVersion: CURRENT_VERSION,
  subtitle: '={{ $parameter["queues"] || "all queues" }}',
  description:
    'Starts the workflow when a queue, a rate limit or a server has a problem, and when it is resolved',
  eventTriggerDescription: 'Checking queues, rate limits and servers',
  activationMessage: 'Problems with queues, rate limits and servers will now start this workflow.',
  defaults: { name: 'Agent Swarm Monitor Trigger' },
  triggerPanel: {
    header: '',
    executionsHelp: {
      inactive:
        'A test execution shows all current problems. Publish the workflow to start it when a problem begins and when it is resolved.',
      active:
        'A test execution shows all current problems. The published workflow starts when a problem begins and when it is resolved. See Executions.',
    },
    activationHint:
      'Publish the workflow to start it when a problem begins and when it is resolved.',
  },
  inputs: [],
  outputs: [NodeConnectionTypes.Main],
  credentials: requiredCredentials,
  properties: propertiesOf(monitorForm),
};

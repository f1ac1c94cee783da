import type { IDisplayOptions, INode, INodeProperties } from 'n8n-workflow';

import { memoize } from '../../../src/internal';

/**
 * All node versions, oldest first. A node keeps the version that it was created with, so a change to the behaviour or
 * the defaults of a released version needs a new version.
 */
export const VERSIONS = [1, 2, 2.1, 3, 4, 5];

/** The version that newly added nodes get. */
export const CURRENT_VERSION = Math.max(...VERSIONS);

/**
 * Every difference between node versions, with the version in which it starts. All later versions have it too. Other
 * files ask for a difference by name, and never compare versions.
 */
const SINCE = {
  /** Dispatch: Run Identical Items is on by default. */
  runsIdenticalItems: 2,
  /** The same content from a form or file trigger is a new task in each execution. */
  runsRepeatedSubmissions: 2,
  /** Max Rounds has a default. Older workflows may loop on purpose, for example to paginate. */
  limitsRounds: 2,
  /** Cancel has the field Stop Execution, which is on by default. */
  cancelStopsExecution: 2,
  /** Rate-Limited Chat Model: Reuse Responses is on by default. */
  reusesResponses: 2,
  /** The monitor watches budgets by default. */
  watchesBudgets: 2,

  /** Rarely used fields are out of the way: on the Settings tab of a legacy form, or under Options. */
  hidesRareFields: 2.1,
  /** `{{ }}` in a field or prompt that is in Fixed mode is an error, instead of being sent as text. */
  rejectsFixedExpressions: 2.1,

  /** The form is that of the node's own folder, with related options in groups, and not that of `nodes/lib/legacyForms`. */
  hasGroupedForm: 3,
  /** One credential holds the settings of both RabbitMQ and Redis. */
  hasCombinedCredential: 3,
  /** An unrecognised Boolean is an error, instead of false with a warning. */
  rejectsInvalidBooleans: 3,
  /** A JSON Schema with parts that validation would ignore is an error, instead of a warning. */
  rejectsIgnoredSchemaParts: 3,
  /** Days, months and times without an offset are in the workflow's time zone, instead of UTC. */
  usesWorkflowTimeZone: 3,
  /** Excerpts of the input are stored for the dashboard: by the trigger's Store Input, and as titles in a group. */
  storesInput: 3,

  /** A trigger that cannot connect starts once its servers are available or its credential is corrected. */
  recoversFromFailedStart: 3,
  /** The trigger has Meter LLM Requests. */
  metersRequests: 3,
  /** The trigger stores the last node's output as the task's result. */
  storesOutputAsResult: 3,
  /** The monitor does not start with an invalid credential. */
  rejectsInvalidCredential: 3,

  /** Dispatch normalises the intent and the tenant. In an older node, that would change existing idempotency keys. */
  normalisesIntentAndTenant: 3,
  /** Dispatch fails if it deduplicates by task ID and Task ID is empty. */
  rejectsEmptyTaskId: 3,
  /** Dispatch as a tool behaves as if Run Identical Items, which its form does not show, were on. */
  runsIdenticalToolCalls: 3,
  /** Dispatch returns the `fingerprint` of a task that is deduplicated by task ID or custom key. */
  returnsFingerprint: 3,
  /** Dispatch waits only briefly for an unavailable Redis. */
  limitsRedisWait: 3,

  /** Fan Out and Run in Parallel turn text and JSON strings in a task list into data: see `ListReading`. */
  readsEntriesAsData: 3,
  /** Fan Out skips an empty task list with a warning, instead of failing. */
  skipsEmptyPlan: 3,
  /** Run in Parallel fails if blocking would leave its tasks no concurrency slot, instead of suspending. */
  failsWithoutFreeSlot: 3,
  /** When Run in Parallel fails and continues, each input item gets its own error item. */
  returnsErrorPerItem: 3,
  /** Run in Parallel sends failed tasks to the error output, if the node has one. */
  routesFailuresToErrorOutput: 3,

  /** Complete removes the delivery token from the result. */
  removesTokenFromResult: 3,
  /** Complete warns if items of one task have different results. */
  warnsOfDifferentResults: 3,
  /** Complete applies the Redis memory limit even to a result that is stored inline. */
  checksMemoryForSmallResults: 3,
  /** Key also accepts a task ID or a ref. In an older node, a key that finds no task could then match another task. */
  detectsKeyType: 3,
  /** Task: Get, Task: Retry Now and the simplified Dead Letter: Get Many return `queue`. */
  returnsQueue: 3,
  /** Group: Get answers identical requests of several items once. */
  mergesGroupRequests: 3,
  /** Report Usage finds the reservation of the Wait for Capacity node before it. */
  findsEarlierReservation: 3,
  /** Report Usage takes the rate limit from the reservation even if it reports no cost. */
  takesRateLimitFromReservation: 3,

  /** Rate-Limited Chat Model rejects a request whose task or tenant a budget cannot tell, instead of warning. */
  rejectsUnclearPayer: 3,

  /** The trigger's Test Data has the choice Automatic, which is the default and prefers samples. */
  testsWithSamples: 4,
  /** If Complete cannot store its result, the task is done with `result_omitted`, instead of failing. */
  omitsUnstorableResult: 4,
  /** Run in Parallel has the outputs Done and Failed, and only tasks with a result leave through Done. */
  hasFailedOutput: 4,
  /**
   * Run in Parallel postpones a task when waiting executions hold half of n8n's slots, instead of all but one. If
   * waiting cannot help, the task fails regardless of On Error.
   */
  leavesShareOfSlots: 4,
  /** The trigger never puts tasks of different tenants into one batch. */
  batchesPerTenant: 4,
  /** If a request gives up waiting after a 429, its node gets that response, instead of an error of the rate limit. */
  passesRefusalOn: 4,
  /** In the history of Task: Get, a wait at a Wait node is the event `waiting`, instead of `retry_scheduled`. */
  namesWaits: 4,
  /** The monitor's All Alerts includes the alert types that were added after release 1.2.0. */
  watchesEveryAlert: 4,
  /** The trigger runs a message that is sent after its task was dead-lettered or canceled. */
  runsResends: 4,
  /** Dispatch and Fan Out treat each call of their sub-workflow as new work. */
  tellsCallsApart: 4,
  /** Dispatch leaves the headers of a Webhook item out of its default Data. */
  omitsWebhookHeaders: 4,
  /** Inside a task, Dispatch and Cancel default to that task's tenant. */
  inheritsTenant: 4,
  /** A Group ID belongs to its workflow. */
  scopesGroupId: 4,
  /** Cancel applies to all tasks that were sent with a name, and to no later one. An unknown name is `pending`. */
  cancelsWhatWasSent: 4,
  /** Stop Execution ends the execution, instead of only aborting its LLM requests. */
  cancelEndsExecution: 4,
  /**
   * Dead Letter operations use the dead-letter queue that is set in the trigger, and skip the dead letters of other task
   * queues in it. Discard skips them in every version.
   */
  selectsSourceQueue: 4,
  /** Replay counts and warns of the updates that a newer one has superseded. */
  warnsOfSuperseded: 4,
  /** Metering continues in sub-workflows and after Wait nodes, even without a node of this package there. */
  metersWholeTask: 4,
  /** When Budget Is Exhausted holds the queue by default, instead of dead-lettering each task. */
  holdsAtBudget: 4,
  /** Without a task, a budget's rejection can take the error output of the agent or chain, instead of ending the execution. */
  allowsErrorOutput: 4,
  /** A model without a price counts against budgets at an assumed price, instead of being rejected. */
  assumesPrices: 4,
  /** An attempt fails if its last node has output nothing but its own errors. */
  failsOnLastErrors: 4,
  /** An error that only a change to the workflow can fix, such as an agent's Max Iterations, is not retried. */
  skipsFutileRetries: 4,
  /** Retry From is not Trigger by default. */
  retriesFromFailedNode: 4,
  /** The trigger's Retries, Broker Tuning and Tenants, and Max Cost per Swarm of Run in Parallel, are outside Options. */
  hasSections: 4,

  /** The options in `NEW_DEFAULTS` have their new default. Other files ask `defaultOf`, so that the option decides. */
  hasNewDefaults: 5,
  /** Exchange, Ref, Intent, Message Format and a model's Rate Limit are under Options: see `movedToOptions`. */
  hasShortForms: 5,
} as const;

/**
 * The options whose default changes in version 5, by parameter name. Version 5 has no behaviour of its own: with the
 * same values in these options, it works like version 4.
 */
export const NEW_DEFAULTS = {
  atDailyQuota: { earlier: 'snooze', now: 'hold' },
  atDeadline: { earlier: 'run', now: 'cancel' },
  atToolRateLimit: { earlier: 'tell_agent', now: 'wait' },
  /** The default of Payload: Load and Payload: Delete. */
  claim: {
    earlier: '={{ $json.claim ?? $json.ref }}',
    now: '={{ $json.claim ?? $json.swarm?.ref ?? $json.ref }}',
  },
  continueRuns: { earlier: false, now: true },
  ifHeld: { earlier: 'wait', now: 'fail_if_awaited' },
  ifRedisIsFull: { earlier: 'run', now: 'wait' },
  includeFiles: { earlier: false, now: true },
  itemShape: { earlier: 'task', now: 'item' },
  parallelOutput: { earlier: 'reports', now: 'auto' },
  /** Empty means automatic. */
  prefetch: { earlier: 10, now: '' },
  quickRetries: { earlier: false, now: true },
  returnFiles: { earlier: false, now: true },
  /** In the versions without `retriesFromFailedNode`, the default is Trigger. */
  retryFrom: { earlier: 'failed_node', now: 'last_write' },
  runErrorWorkflow: { earlier: 'failed_execution', now: 'dead_letter' },
  webhookHeaders: { earlier: 'send', now: 'omit' },
} as const satisfies Record<string, ChangedDefault>;

interface ChangedDefault {
  readonly earlier: string | number | boolean;
  readonly now: string | number | boolean;
}

type ChangedOption = keyof typeof NEW_DEFAULTS;

export type Difference = keyof typeof SINCE;

export type Behaviour = Readonly<Record<Difference, boolean>>;

/** Caches the behaviour of each version, because some operations ask once per item. */
const behaviourAt = memoize((version: number) =>
  Object.fromEntries(Object.entries(SINCE).map(([name, first]) => [name, version >= first])),
);

/** Returns which differences apply to one of this package's nodes. */
export function behaviourOf({ typeVersion }: Pick<INode, 'typeVersion'>): Behaviour {
  return behaviourAt(typeVersion) as Behaviour;
}

/** Returns the value that an option has in a node until the user sets it. */
export function defaultOf<O extends ChangedOption>(
  node: Pick<INode, 'typeVersion'>,
  option: O,
): (typeof NEW_DEFAULTS)[O]['earlier'] | (typeof NEW_DEFAULTS)[O]['now'] {
  return NEW_DEFAULTS[option][behaviourOf(node).hasNewDefaults ? 'now' : 'earlier'];
}

/** The texts of a field that describe its new default. */
export type NewWording = Pick<INodeProperties, 'description' | 'placeholder'>;

/** The defaults of an option, as properties of its field. */
export function defaultsOf(option: ChangedOption, wording?: NewWording) {
  const { earlier, now }: ChangedDefault = NEW_DEFAULTS[option];
  return {
    default: earlier,
    newDefault: { since: 'hasNewDefaults', value: now, wording },
  } as const;
}

/** The default of Retry From, which has changed twice. */
export const RETRY_FROM_DEFAULTS = {
  default: 'trigger',
  newDefault: [
    { since: 'retriesFromFailedNode', value: NEW_DEFAULTS.retryFrom.earlier },
    { since: 'hasNewDefaults', value: NEW_DEFAULTS.retryFrom.now },
  ],
} as const;

export const versionsWith = (difference: Difference): number[] =>
  VERSIONS.filter((version) => version >= SINCE[difference]);

export const versionsWithout = (difference: Difference): number[] =>
  VERSIONS.filter((version) => version < SINCE[difference]);

/** The node versions whose forms are defined in `nodes/lib/legacyForms`. */
export const LEGACY_VERSIONS = versionsWithout('hasGroupedForm');

type Condition = NonNullable<IDisplayOptions['show']>;

/** The display condition of a field that exists only in the versions with `difference`. */
export const since = (difference: Difference): Condition => ({
  '@version': [{ _cnd: { gte: SINCE[difference] } }],
});

/** The display condition of a field that exists only in the versions without `difference`. */
export const before = (difference: Difference): Condition => ({
  '@version': versionsWithout(difference),
});

/** The display condition of a field that exists from one difference until another. Either end may be open. */
export function between(first: Difference | undefined, next: Difference | undefined): Condition {
  if (!next) return first ? since(first) : {};
  return {
    '@version': versionsWithout(next).filter((version) => !first || version >= SINCE[first]),
  };
}

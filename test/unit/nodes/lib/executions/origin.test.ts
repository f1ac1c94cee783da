import type { IExecuteFunctions } from 'n8n-workflow';

import type { DeliveryFinder } from '../../../../../nodes/lib/executions/deliveryFinder';
import { readOrigin } from '../../../../../nodes/lib/executions/origin';
import { tokenOf, writeToken } from '../../../../../src/base/redis/deliveryToken';

/*
 * The origin is the scope in which Dispatch deduplicates identical tasks: one execution, one parent task, or all
 * executions (`event`).
 */

const TOKEN = writeToken(tokenOf('queue', { key: 'parent', fence: 7, since: 5 }, 'f'.repeat(64)));

interface Given {
  /** Type of the trigger that started the execution. */
  readonly trigger?: string;
  readonly mode?: string;
  readonly retryOf?: string;
  /** The delivery token of the task that the execution is processing. */
  readonly delivery?: string;
  readonly typeVersion?: number;
  /** n8n's `runExecutionData` for the execution. */
  readonly record?: object;
  /** When the execution started, as Unix time in ms. */
  readonly began?: number;
}

const originOf = ({ trigger, mode = 'trigger', typeVersion = 1, ...more }: Given) => {
  const context = {
    getMode: () => mode,
    getExecutionId: () => '17',
    getNode: () => ({ name: 'Dispatch', type: 'agentSwarm', typeVersion }),
    getParentNodes: () => [],
    getExecutionContext: () =>
      trigger && { triggerNode: { name: 'T', type: trigger }, establishedAt: more.began },
    runExecutionData: more.record,
    additionalData: { hooks: { retryOf: more.retryOf } },
  };
  const finder = { findIfAny: () => Promise.resolve(more.delivery) };
  return readOrigin(
    context as unknown as IExecuteFunctions,
    finder as unknown as DeliveryFinder,
  )(0);
};

test.each(['webhook', 'formTrigger'])(
  'in node version 1, identical data from a %s is deduplicated across executions',
  async (type) => {
    expect(await originOf({ trigger: `n8n-nodes-base.${type}`, mode: 'webhook' })).toBe('event');
  },
);

test.each<[string, Given]>([
  ['a schedule', { trigger: 'n8n-nodes-base.scheduleTrigger' }],
  ['a message in a chat', { trigger: '@n8n/n8n-nodes-langchain.chatTrigger', mode: 'webhook' }],
  ['a test in the editor', { trigger: 'n8n-nodes-base.webhook', mode: 'manual' }],
  ['a test in the editor with a real task', { mode: 'manual', delivery: TOKEN }],
  ['a form, from version 2 on', { trigger: 'n8n-nodes-base.formTrigger', typeVersion: 2 }],
  ['a changed file', { trigger: 'n8n-nodes-base.localFileTrigger', typeVersion: 2 }],
  ['an unknown trigger', {}],
])(
  'an execution started by %s shares its deduplication scope only with its own retries',
  async (_what, given) => {
    expect(await originOf(given)).toEqual({ name: 'execution 17' });
    expect(await originOf({ ...given, retryOf: '16' })).toEqual({ name: 'execution 16' });
  },
);

test("tasks dispatched by a parent task are deduplicated across the parent's attempts", async () => {
  expect(await originOf({ delivery: TOKEN })).toEqual({ name: 'task queue parent 5' });
});

const SCHEDULE = { trigger: 'n8n-nodes-base.scheduleTrigger', began: Date.now() };
const ranAt = (timestamp: string) => ({
  resultData: { runData: { T: [{ source: [], data: { main: [[{ json: { timestamp } }]] } }] } },
});

test.each([
  ['n8n 2.14', { resumeToken: 'a' }, { resumeToken: 'b' }],
  ['older versions', ranAt('2026-10-25T02:30+02:00'), ranAt('2026-10-25T02:30+01:00')],
])(
  'two executions have different deduplication scopes even if they have the same ID (%s)',
  async (_version, record, later) => {
    const first = await originOf({ ...SCHEDULE, record });
    expect(await originOf({ ...SCHEDULE, record, retryOf: '17' })).toEqual(first);
    expect(await originOf({ ...SCHEDULE, record: later })).not.toEqual(first);
  },
);

test('an execution that started before this process also gets a formerName, for compatibility with release 1.0', async () => {
  const given = { ...SCHEDULE, record: { resumeToken: 'a' }, retryOf: '16' };
  expect(await originOf(given)).not.toHaveProperty('formerName');
  const old = await originOf({ ...given, began: performance.timeOrigin - 1 });
  expect(old).toHaveProperty('formerName', 'execution 16');
});

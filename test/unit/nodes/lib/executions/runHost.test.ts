import type { ITriggerFunctions } from 'n8n-workflow';

import { n8nRuns } from '../../../../../nodes/lib/executions/runHost';
import { tokenOf, writeToken } from '../../../../../src/base/redis/deliveryToken';
import { releasedRows, taskFor } from '../../../../support/nodes/tasks';

const itemOf = (key: string) => ({
  json: { swarm: { delivery: writeToken(tokenOf('queue', { key, fence: 1, since: 1 }, 'f00d')) } },
});

test.each([
  ['the task, in a batch', false, [itemOf('other'), itemOf('ours')]],
  ['the task, as a row', false, releasedRows([taskFor('ours')], 'item').emitted],
  ['another task', true, [itemOf('other')]],
  ['a webhook', true, [{ json: { body: {} } }]],
  ['unknown items, because its record is deleted', false, undefined],
])(
  'if an execution started with %s, the check "is it unrelated to the task?" returns %s',
  async (_what, isForeign, items) => {
    const record = items && {
      resultData: { runData: { Start: [{ source: [], data: { main: [items] } }] } },
    };
    const context = {
      getNode: () => ({ typeVersion: 5 }),
      additionalData: { getRunExecutionData: () => Promise.resolve(record) },
    };
    const host = n8nRuns(context as unknown as ITriggerFunctions);
    expect(await host.isForeign?.('17', 'ours')).toBe(isForeign);
  },
);

import { type INodeTypeDescription, NodeConnectionTypes } from 'n8n-workflow';

import { manualPage } from '../../credentials/manual';
import { fanOutForm, fanOutOptions } from '../AgentSwarm/actions/task/fanOut.operation';
import { LLM_RESPONSE } from '../AgentSwarm/actions/task/fanOutList';
import { swarmCredential } from '../shared/credentials';
import { field, propertiesOf } from '../shared/fields';
import { CURRENT_VERSION } from '../shared/versions';

const {
  joinIntent: _intent,
  joinData: _data,
  groupId: _group,
  deadlineMinutes,
  ...shared
} = fanOutOptions;

const { joinQueue: _join, ...fields } = fanOutForm;

/** The form of Fan Out, without what concerns its join. */
export const form = {
  ...fields,
  children: {
    ...fanOutForm.children,
    description: `${fanOutForm.children.description} By default the response of the AI Agent or Basic LLM Chain before this node, or else the only list in the item.`,
    default: LLM_RESPONSE,
  },
  joinWhen: {
    ...fanOutForm.joinWhen,
    displayName: 'Continue When',
    description:
      'When this execution continues, with an item for each task. It also does when this can no longer happen, and at the deadline.',
  },
  options: field.options({
    deadlineMinutes: {
      ...deadlineMinutes,
      description:
        'The execution continues then at the latest, with the results that there are. Up to 8,640 (6 days), and less than Max Wait at a Wait Node of the trigger.',
      typeOptions: { minValue: 1, maxValue: 8640 },
    },
    failUnlessAllDone: field.flag(
      'Require All Tasks to Succeed',
      'Whether the execution fails if any task is not done. Otherwise it continues, and the item of that task says why.',
    ),
    ...shared,
  }),
};

export const runInParallelDescription: INodeTypeDescription = {
  displayName: 'Run in Parallel',
  name: 'runInParallel',
  icon: { light: 'file:runInParallel.svg', dark: 'file:runInParallel.dark.svg' },
  group: ['transform'],
  version: CURRENT_VERSION,
  defaultVersion: CURRENT_VERSION,
  subtitle: '={{ $parameter["queue"]?.value || $parameter["exchange"] }}',
  description:
    'Sends a task for each item to a queue, waits until all have ended, and continues with their results',
  defaults: { name: 'Run in Parallel' },
  inputs: [NodeConnectionTypes.Main],
  outputs: [NodeConnectionTypes.Main],
  documentationUrl: manualPage('swarms.md#run-in-parallel'),
  credentials: [swarmCredential],
  webhooks: [
    {
      name: 'default',
      httpMethod: 'POST',
      responseMode: 'onReceived',
      responseData: 'noData',
      // Otherwise a late call would continue another node that waits by then.
      path: '={{ $nodeId }}',
      isFullPath: true,
      restartWebhook: true,
    },
  ],
  properties: propertiesOf(form).map(({ toolDefault: _ofTools, ...property }) => property),
};

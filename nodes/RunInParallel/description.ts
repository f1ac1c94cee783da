import { type INodeTypeDescription, NodeConnectionTypes } from 'n8n-workflow';

import { manualPage } from '../../credentials/manual';
import {
  contentOptions,
  fanOutForm,
  fanOutOptions,
  REPEATS,
} from '../AgentSwarm/actions/task/fanOutForm';
import { LLM_RESPONSE } from '../AgentSwarm/actions/task/fanOutList';
import { swarmCredentials } from '../lib/forms/credentials';
import { field, propertiesOf, shownIf } from '../lib/forms/fields';
import { includeFilesField } from '../lib/forms/fileOptions';
import { parallelOutputField } from '../lib/forms/parallelOutput';
import { before, CURRENT_VERSION, defaultsOf, since, versionsWith } from '../lib/forms/versions';
import { RESUME_PATH } from '../lib/n8nInternals/resuming/resume';

const {
  joinIntent: _intent,
  joinData: _data,
  groupId: _group,
  deadlineMinutes,
  maxCostPerSwarm,
  includeFiles: _files,
  ...shared
} = fanOutOptions;

const {
  joinQueue: _join,
  intent,
  ref,
  options: _options,
  queue,
  destination,
  exchange,
  repeatNotice: _notice,
  ...fields
} = fanOutForm;

/**
 * The form of the Fan Out operation, without the fields for the follow-up (join) task, which this node does not send.
 */
const shownForm = {
  queue,
  maxCostPerSwarm: shownIf(since('hasSections'), {
    ...maxCostPerSwarm,
    // Not null, which the editor turns into an object when it adds a node.
    default: '',
    placeholder: 'No limit',
    hint: 'The most that all tasks of one run may spend on LLM requests',
  }),
  ...fields,
  children: {
    ...fanOutForm.children,
    description: `${fanOutForm.children.description} Defaults to the response of the AI Agent or Basic LLM Chain before this node, or else the only list in the item.`,
    default: LLM_RESPONSE,
  },
  joinWhen: {
    ...fanOutForm.joinWhen,
    displayName: 'Continue When',
    description:
      'When to continue with the results. The workflow also continues at the deadline, or once the condition can no longer be met.',
  },
  destination,
  exchange,
  repeatNotice: field.notice(REPEATS, '', { show: before('hasShortForms') }),
  options: field.options({
    ...contentOptions,
    continueRuns: field.flag(
      'Continue Earlier Runs',
      'Whether a manual run takes the results of the last day that have not reached a successful execution, if the row and the worker are unchanged. A manual or scheduled run also fails instead of overlapping with a run of the same rows. Turn it off if a row is only an ID whose data may have changed.',
      { ...defaultsOf('continueRuns'), noDataExpression: true, addedIn: 'hasGroupedForm' },
    ),
    deadlineMinutes: {
      ...deadlineMinutes,
      description:
        "Maximum wait before the workflow continues with the results so far, up to 8,640 (6 days). Inside a task, keep it below the trigger's Max Wait at a Wait Node.",
      typeOptions: { minValue: 1, maxValue: 8640 },
    },
    atDeadline: field.choice(
      'Unstarted Tasks at Deadline',
      'What happens to the tasks that have not started when the deadline passes. Those that have started may finish.',
      {
        choices: {
          cancel: ['Cancel', 'They do not run, and cost nothing'],
          run: ['Run Anyway', 'For a worker that saves its own results'],
        },
        ...defaultsOf('atDeadline'),
        addedIn: 'hasGroupedForm',
      },
    ),
    failUnlessAllDone: field.flag(
      'Require All Tasks to Succeed',
      'Whether the node fails if any task has not succeeded when the wait ends, including unfinished and canceled tasks. If off, the workflow continues with the others.',
    ),
    maxCostPerSwarm: shownIf(before('hasSections'), maxCostPerSwarm),
    includeFiles: includeFilesField(
      "Whether each item's files go to the worker, and the worker's files return with the result. A failed item keeps its own files.",
    ),
    parallelOutput: parallelOutputField,
    ...shared,
  }),
};

/**
 * The fields read at run time: the displayed form, plus the top-level Intent and Ref fields of node versions before 3.
 */
export const form = { ...shownForm, intent, ref };

const DONE_AND_FAILED = ['Done', 'Failed'].map((displayName) => ({
  type: NodeConnectionTypes.Main,
  displayName,
}));

export const runInParallelDescription: INodeTypeDescription = {
  displayName: 'Run in Parallel',
  name: 'runInParallel',
  icon: { light: 'file:runInParallel.svg', dark: 'file:runInParallel.dark.svg' },
  group: ['transform'],
  version: CURRENT_VERSION,
  subtitle:
    '={{ $parameter["queue"] || $parameter["exchange"] || $parameter["options"]?.exchange }}',
  description: 'Run items in parallel through a queue, and continue with their results',
  defaults: { name: 'Run in Parallel' },
  inputs: [NodeConnectionTypes.Main],
  outputs: `={{ ${JSON.stringify(versionsWith('hasFailedOutput'))}.includes($nodeVersion) ? ${JSON.stringify(DONE_AND_FAILED)} : ['main'] }}`,
  documentationUrl: manualPage('reference/nodes/run-in-parallel.md'),
  credentials: swarmCredentials,
  // n8n shows this below its fixed heading "Waiting for input", and cannot fill in values from the execution.
  waitingNodeTooltip:
    'The tasks are running, and no input is needed. The workflow continues when they have ended.',
  webhooks: [
    {
      name: 'default',
      httpMethod: 'POST',
      responseMode: 'onReceived',
      responseData: 'noData',
      path: RESUME_PATH,
      isFullPath: true,
      restartWebhook: true,
    },
  ],
  properties: propertiesOf(shownForm).map(({ toolDefault: _ofTools, ...property }) => property),
};

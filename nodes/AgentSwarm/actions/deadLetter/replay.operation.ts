import {
  describeSuperseded,
  invalidValue,
  isBlank,
  REPLAY_STARTS,
  replayDeadLetters,
  type ReplayOptions,
  spellingsOf,
} from '../../../../src/internal';
import { readCalls } from '../../../lib/executions/calls';
import { field } from '../../../lib/forms/fields';
import { hintOnce } from '../../../lib/forms/hints';
import { behaviourOf } from '../../../lib/forms/versions';
import { requireRedis } from '../../credentials';
import { Reach } from '../../reach';
import { reportStop } from '../../stop';
import { unlessEmpty } from '../task/fields';
import { deadQueueOperation } from './deadQueueOperation';
import { changeOptions, selectionFields, selectionOf } from './fields';

const spellStart = spellingsOf(['auto', 'automatic', ...REPLAY_STARTS]);

/**
 * Returns undefined for Automatic. An expression may also return a label, such as "Start Over".
 *
 * @throws ValidationError for any other value, because falling back to Automatic could repeat writes
 */
function readStart(given = ''): ReplayOptions['start'] {
  const name = spellStart(given) ?? given;
  const start = REPLAY_STARTS.find((each) => each === name);
  if (start !== undefined || isBlank(name) || ['auto', 'automatic'].includes(name)) return start;
  const hint = 'Use Automatic, Continue or Start Over.';
  throw invalidValue('Start', 'is not one of its choices', given, hint);
}

export const replayOperation = deadQueueOperation({
  name: 'Replay',
  action: 'Replay dead letters',
  description: 'Send dead-lettered tasks back to their queue',
  toolDescription:
    'Run a failed task again. Only use this when the cause of the failure is fixed, or may have passed.',
  fields: {
    ...selectionFields,
    retriedNotice: field.notice(
      'If you have already retried failed executions in n8n, discard their dead letters first. Otherwise Replay may run those tasks again.',
      '',
      { show: { deadLetters: ['all'] } },
    ),
  },
  options: {
    ...changeOptions('Unlimited by default.'),
    edit: field.json(
      'Edit',
      'JSON Merge Patch for each task: fields to replace, or to remove with null',
      { placeholder: 'e.g. {"ref": "pg:documents/43"}' },
    ),
    perSecond: field.number(
      'Dead Letters per Second',
      'Maximum replay rate. Unlimited by default.',
      {
        min: 0.01,
        default: 10,
      },
    ),
    destinationQueue: field.text(
      'Destination Queue',
      'Defaults to the queue that the task came from',
      {
        placeholder: 'e.g. documents.slow',
      },
    ),
    start: field.choice('Start', 'Which finished steps of the tasks run again', {
      choices: {
        auto: [
          'Automatic',
          'Continue a task that ran with Retry From at Last Write, unless the workflow ended it itself. Start any other task over.',
        ],
        continue: [
          'Continue',
          'Repeat no finished write. A task whose steps are not stored stays dead-lettered.',
        ],
        start_over: ['Start Over', 'Run every node again, including finished writes'],
      },
      default: 'auto',
    }),
    withoutDeadline: field.flag(
      'Remove Deadline',
      'Whether to remove the deadlines of the tasks. A task whose deadline has passed fails immediately.',
      { default: true },
    ),
  },
  async forItem(item, { operator, ofTask, isRepeat, mention, ...target }, context) {
    const { edit, perSecond, withoutDeadline, destinationQueue, maxDeadLetters } = item.options;
    await requireRedis(context);
    const checkClaims = await new Reach(context).refs();
    checkClaims(edit);
    const request = {
      filter: { ...selectionOf(item), ofTask },
      to: destinationQueue,
      edit: unlessEmpty(edit) as ReplayOptions['edit'],
      withoutDeadline,
      start: readStart(item.options.start),
      perSecond,
      limit: maxDeadLetters,
      dryRun: item.options.dryRun,
    };
    if (isRepeat(request)) return [];
    const control = { spared: (await readCalls(context)).executions };
    const { superseded, stop, ...counts } = await replayDeadLetters(
      operator,
      target,
      request,
      control,
    );
    const result = { ...counts, ...reportStop(context, stop) };
    mention(result);
    if (!superseded || !behaviourOf(context.getNode()).warnsOfSuperseded) return [result];
    hintOnce(context, describeSuperseded(superseded), 'warning');
    return [{ ...result, superseded }];
  },
});

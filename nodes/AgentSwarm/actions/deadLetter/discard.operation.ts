import { type DeadLetter, discardDeadLetters, readOriginal } from '../../../../src/internal';
import { readCalls } from '../../../lib/executions/calls';
import { isTool } from '../../../lib/n8nInternals/runningExecution/execution';
import { reportStop } from '../../stop';
import { deadQueueOperation } from './deadQueueOperation';
import { changeOptions, selectionFields, selectionOf } from './fields';

/**
 * The maximum number of dead letters to discard per input item. The node outputs the only remaining copy of each, so
 * they must all fit in memory.
 */
const MAX = 10_000;

/** Permanently deletes dead letters and outputs a copy of each. */
export const discardOperation = deadQueueOperation({
  name: 'Discard',
  action: 'Discard dead letters',
  description: 'Permanently delete dead letters',
  toolDescription:
    'Remove a failed task permanently. Only for a task that is no longer needed, such as a test.',
  fields: selectionFields,
  alwaysSelectsSource: true,
  options: changeOptions('The default and maximum is 10,000.'),
  async forItem(item, { operator, ofTask, isRepeat, mention, ...target }, context) {
    const { maxDeadLetters = MAX } = item.options;
    const options = {
      filter: { ...selectionOf(item), ofTask },
      limit: Math.min(maxDeadLetters, MAX),
      dryRun: item.options.dryRun,
    };
    if (isRepeat(options)) return [];
    const deadLetters: DeadLetter[] = [];
    const keepCopy: Parameters<typeof discardDeadLetters>[3] = async (shown, message) => {
      // Omit the original message from tool output: its callback URLs can contain tokens that an LLM must not see.
      // Stored payloads are not copied; they stay in Redis.
      const copy = isTool(context) ? shown : { ...shown, original: await readOriginal(message) };
      deadLetters.push(copy);
    };
    const control = { spared: (await readCalls(context)).executions };
    const result = await discardDeadLetters(operator, target, options, keepCopy, control);
    mention(result);
    const { discarded, matched, groups, left_alone } = result;
    return [
      {
        discarded,
        matched,
        ...(left_alone && { left_alone }),
        ...reportStop(context, result.stop),
        groups,
        dead_letters: deadLetters,
      },
    ];
  },
});

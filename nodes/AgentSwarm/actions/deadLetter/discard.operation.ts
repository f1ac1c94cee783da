import { type DeadLetter, discardMessages, readOriginal } from '../../../../src';
import { isTool } from '../../../internals/execution';
import { deadQueueOperation } from './deadQueueOperation';
import { changeOptions, selectionFields, selectionOf } from './fields';

/**
 * Dead letters that one item may discard. The output is the last place that has them, and they must fit into memory.
 */
const MAX = 10_000;

/** Returns what it removed. */
export const discardOperation = deadQueueOperation({
  name: 'Discard',
  action: 'Discard dead letters',
  description: 'Permanently delete dead letters',
  toolDescription:
    'Remove a failed task permanently. Only for a task that is no longer needed, such as a test.',
  fields: selectionFields,
  options: changeOptions('The default and maximum is 10,000.'),
  async forItem(item, { queue, ofTask, isRepeat, log }, context) {
    const { maxDeadLetters = MAX } = item.options;
    const filter = selectionOf(item);
    const options = {
      filter: { ...filter, ofTask },
      limit: Math.min(maxDeadLetters, MAX),
      dryRun: item.options.dryRun,
    };
    if (isRepeat(options)) return [];
    const deadLetters: DeadLetter[] = [];
    const result = await discardMessages(queue, options, async (shown, message) => {
      // The original has the tokens of callback URLs, which an LLM must not get. Payloads stay in Redis.
      const copy = isTool(context) ? shown : { ...shown, original: await readOriginal(message) };
      deadLetters.push(copy);
    });
    const { discarded, matched, groups } = result;
    if (discarded > 0) await log('discard', { ...filter, discarded });
    return [{ discarded, matched, groups, dead_letters: deadLetters }];
  },
});

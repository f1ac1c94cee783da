import { browse, browseWhole } from '../../../../src/internal';
import { field } from '../../../lib/forms/fields';
import { isTool } from '../../../lib/n8nInternals/runningExecution/execution';
import { behaviourOf } from '../../../lib/forms/versions';
import { limitFields } from '../../operation';
import { trimForTool } from '../../tools';
import { deadQueueOperation } from './deadQueueOperation';
import { filterField, filterOf } from './fields';

const MAX = 100_000;
const DEFAULT_LIMIT = 50;
const EACH = { output: ['deadLetters'] };

/** The fields that are returned when Simplify is on. */
const SIMPLE_FIELDS = [
  'id',
  'task_id',
  'key',
  'intent',
  'ref',
  'tenant',
  'reason',
  'message',
  'execution',
  'failed_at',
] as const;
export const FOR_AGENTS = [...SIMPLE_FIELDS, 'http_status', 'body'];

/** Lists or counts dead letters without removing them from their queue. */
export const getManyDeadLettersOperation = deadQueueOperation({
  name: 'Get Many',
  action: 'Get many dead letters',
  description: 'Get the failed tasks of a queue, or count them',
  toolDescription:
    'List failed tasks, the oldest first, 20 at most: the id of each, what it had to do, and why it failed.',
  fields: {
    output: field.choice('Output', 'What to return', {
      choices: {
        counts: ['Counts', 'One item with counts by cause, reason, intent, tenant and error'],
        deadLetters: ['Dead Letters', 'One item per dead letter, oldest first'],
      },
      default: 'deadLetters',
    }),
    ...limitFields(EACH),
    simple: field.flag(
      'Simplify',
      'Whether to return a simplified version of the response instead of the raw data',
      { default: true, show: EACH },
    ),
    filters: filterField,
  },
  async forItem(
    { output, returnAll, limit = DEFAULT_LIMIT, simple, filters },
    { source, ofTask, mention },
    context,
  ) {
    const filter = { ...filterOf(filters), ofTask };
    if (output === 'counts') {
      const { deadLetters: _none, ...counts } = await browse(source, { filter, limit: 0 });
      mention(counts);
      return [counts];
    }
    const read: typeof browse = simple ? browse : browseWhole;
    const options = { filter, limit: returnAll ? MAX : limit, untilLimit: true };
    const { deadLetters, ...counts } = await read(source, options);
    mention(counts);
    // With `queue`, the output can be passed straight to Task: Get.
    const names = behaviourOf(context.getNode()).returnsQueue
      ? ([...SIMPLE_FIELDS, 'queue'] as const)
      : SIMPLE_FIELDS;
    return deadLetters.map((deadLetter) => {
      if (!simple || isTool(context)) return trimForTool(context, deadLetter, FOR_AGENTS);
      const marks = (['resolved', 'handled'] as const).filter((name) => deadLetter[name]);
      return Object.fromEntries([...names, ...marks].map((name) => [name, deadLetter[name]]));
    });
  },
});

import { readPercent, reportProgress, ValidationError } from '../../../../src/internal';
import { field } from '../../../lib/forms/fields';
import { hintOnce } from '../../../lib/forms/hints';
import { fromAi } from '../../../lib/forms/toolFields';
import { taskOperation } from './outcomeOperation';

/**
 * Matches a bare number between 0 and 1. Such a value triggers a hint but is not rescaled, because it can be a real
 * percentage: step 1 of 250 is 0.4 %.
 */
const FRACTION = /^0?[.,]0*[1-9]\d*$/;
const FRACTION_HINT =
  'Percent is below 1, but its scale is 0 to 100: 0.4 means 0.4 %. If the value is a fraction of 1, multiply it by 100.';

export const reportProgressOperation = taskOperation({
  name: 'Report Progress',
  action: 'Report task progress',
  description: 'Report the progress of the current task',
  toolDescription:
    'Tell the people who wait for the task you are working on how far it has come. Call this after each large step. It does not end the task.',
  result: 'reported',
  holds: 'whether the progress was recorded, and whether it was a test',
  fields: {
    message: field.text(
      'Message',
      'A status message of up to 300 characters. Task: Get, the dashboard and the HTTP API show it until the task ends or is retried.',
      {
        placeholder: 'e.g. 3 of 7 pages read',
        toolDefault: fromAi('message', 'What is done or comes next, in one short sentence'),
      },
    ),
    percent: field.text('Percent', 'Progress from 0 to 100. Optional if there is a message.', {
      placeholder: 'e.g. 45',
      toolDefault: fromAi('percent', 'How much is done, from 0 to 100, if you know it', {
        fallback: '',
      }),
    }),
  },
  read:
    ({ values, context }) =>
    (index) => {
      const { message, percent } = values(index);
      const progress = { message, percent: readPercent(percent) };
      if (FRACTION.test(percent?.trim() ?? '')) hintOnce(context, FRACTION_HINT, 'warning');
      if (message !== undefined || progress.percent !== undefined) return progress;
      throw new ValidationError('Message', 'is empty', 'Enter a message, a percentage or both.');
    },
  async report(withRedis, task, progress: { message?: string; percent?: number }) {
    return { recorded: await reportProgress(withRedis, task, progress), test: false };
  },
  preview: () => ({ recorded: false }),
});

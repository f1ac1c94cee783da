import type { IDataObject } from 'n8n-workflow';

import type { RunError } from '../../../../src';
import { readRunError } from '../../../executions/runError';
import { field } from '../../../shared/fields';
import { toMs } from '../../../shared/parameters';
import { fromAi } from '../../../shared/toolFields';
import { outcomeOperation } from './outcomeOperation';

const NO_ERROR = { name: 'Fail', message: 'Task: Fail was called for an item without an error' };

/** As if the execution had failed with the error of the item. */
export const failOperation = outcomeOperation({
  name: 'Fail',
  action: 'Fail task',
  description: 'Report an error of the current task. The trigger decides about retries.',
  toolDescription:
    'Report that this attempt at the task you are working on has failed. The task is tried again later, until it has no attempts left.',
  result: 'failed',
  fields: {
    message: field.text('Message', 'What went wrong. By default the error of the item.', {
      placeholder: 'e.g. {{ $json.error.message }}',
      toolDefault: fromAi('message', 'What went wrong, in one sentence'),
    }),
    httpStatus: field.text(
      'HTTP Status',
      'Decides what follows: 429 is retried without using up an attempt, the Non-Retryable HTTP Statuses of the trigger are final. By default the status of the error.',
      { placeholder: 'e.g. 429' },
    ),
  },
  options: {
    retryAfterSeconds: field.number(
      'Retry After (Seconds)',
      'How long the service asks to wait. By default what the error says.',
      { default: 60 },
    ),
  },
  read({ values, context }) {
    const items = context.getInputData();
    return (index) => {
      const { message, httpStatus, options } = values(index);
      const item = items[index];
      // n8n's copy of the error has the most details; some nodes put theirs into the JSON.
      const errors = [item?.error, item?.json.error, item?.json.details];
      const hasError = message !== undefined || item?.error || item?.json.error;
      const error = readRunError({ message, httpCode: httpStatus }, hasError ? errors : [NO_ERROR]);
      const retryAfterMs = toMs(options.retryAfterSeconds, 1000);
      return {
        kind: 'fail',
        error: {
          ...error,
          node: error.node ?? context.getNode().name,
          execution: context.getExecutionId(),
          ...(retryAfterMs !== undefined && { retryAfterMs }),
        },
      };
    };
  },
  details: (outcome) => (outcome.kind === 'fail' ? { error: toJson(outcome.error) } : {}),
});

function toJson({ name, message, httpStatus, code, retryAfterMs }: RunError): IDataObject {
  return {
    name,
    message,
    ...(httpStatus !== undefined && { http_status: httpStatus }),
    ...(code !== undefined && { code }),
    ...(retryAfterMs !== undefined && { retry_after_seconds: retryAfterMs / 1000 }),
  };
}

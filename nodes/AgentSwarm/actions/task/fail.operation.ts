import type { IDataObject } from 'n8n-workflow';

import type { RunError } from '../../../../src/internal';
import { readRecordedError } from '../../../lib/executions/errors/recorded';
import { readRunError } from '../../../lib/executions/runError';
import { field } from '../../../lib/forms/fields';
import { toMs } from '../../../lib/forms/parameters';
import { fromAi } from '../../../lib/forms/toolFields';
import { recordOf } from '../../../lib/n8nInternals/runData/nodeRuns';
import { outcomeOperation } from './outcomeOperation';

const AUTHORED = { isAuthored: true };
const NO_ERROR = { name: 'Fail', message: 'Task: Fail was called for an item without an error' };

/** Fails the current attempt, as if the execution had failed with the input item's error. */
export const failOperation = outcomeOperation({
  name: 'Fail',
  action: 'Fail task',
  description: "Fail the current attempt and apply the trigger's retry policy",
  toolDescription:
    'Report that this attempt at the task you are working on has failed. The task is tried again later, until it has no attempts left.',
  result: 'failed',
  fields: {
    message: field.text('Message', 'The error message. Defaults to the error of the input item.', {
      placeholder: 'e.g. {{ $json.error.message }}',
      hint: 'Leave empty to use the error of the input item',
      toolDefault: fromAi('message', 'What went wrong, in one sentence'),
    }),
    httpStatus: field.text(
      'HTTP Status',
      "Defaults to the status of the input item's error. By default, a 429 is retried without using an attempt, and the trigger's Non-Retryable HTTP Statuses are dead-lettered.",
      { placeholder: 'e.g. 429' },
    ),
  },
  options: {
    retryAfterSeconds: field.number(
      'Retry After (Seconds)',
      'The delay that the upstream API requested. Defaults to the Retry-After value of the error.',
      { default: 60 },
    ),
  },
  read({ values, context }) {
    const items = context.getInputData();
    return (index) => {
      const { message, httpStatus, options } = values(index);
      const item = items[index];
      // Prefer `item.error`, which has the most detail. Some nodes report errors only in the item's JSON.
      const errors = [item?.error, item?.json.error, item?.json.details];
      const hasError = message !== undefined || item?.error || item?.json.error;
      const retryAfterMs = toMs(options.retryAfterSeconds, 1000);
      const written = { message, httpCode: httpStatus, retryAfterMs };
      // An error that a node has output keeps its diagnosis, unless the author describes it anew.
      const error =
        hasError && Object.values(written).every((value) => value === undefined)
          ? readRecordedError(recordOf(context), errors, AUTHORED)
          : readRunError(written, hasError ? errors : [NO_ERROR], AUTHORED);
      return {
        kind: 'fail',
        isAsked: true,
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

import type { IExecuteFunctions } from 'n8n-workflow';

import { type Fields, fieldsIn } from '../../../../src/internal';
import { wrapMethod } from '../access/wrapMethod';
import { interceptRequests, wantsFullResponse } from './requestHelpers';

export interface FailedRequest {
  /** What the call has thrown, or a response that reports an error. */
  readonly error: unknown;
  /** False for a response, which the node may treat as data. */
  readonly isThrown: boolean;
  /** The data of the request. */
  readonly sent?: unknown;
}

/** Remembers which of a running node's requests and Data Table queries have failed. It changes none of them. */
export class FailedRequests {
  /** Whether any request was answered with HTTP 429, even one that the node has repeated or ignored. */
  wasThrottled = false;
  /** The outcome of the last call for each input item. A node that calls again has handled the earlier failure. */
  private readonly byItem = new Map<unknown, FailedRequest | undefined>();
  private last: FailedRequest | undefined;

  constructor(context: IExecuteFunctions) {
    const isWrapped = interceptRequests(context, async (call) => {
      const { body, qs, form } = call.options;
      const note = (error: unknown, isThrown: boolean) => {
        this.last = error ? { error, isThrown, sent: [body, qs, form] } : undefined;
        if (error && statusesIn(error).includes(429)) this.wasThrottled = true;
        this.byItem.set(call.itemIndex, this.last);
      };
      try {
        const response = await call.send();
        note(errorInResponse(response, call.options), false);
        return response;
      } catch (error) {
        note(error, true);
        throw error;
      }
    });
    if (!isWrapped) return;
    wrapMethod(context.helpers, 'getDataTableProxy', async (_given, original) =>
      this.watchQueries((await original()) as object),
    );
  }

  /** Returns the failure of the last call for an input item. If that item is unknown, of the node's last call. */
  failureOf(item?: unknown): FailedRequest | undefined {
    return item !== undefined && this.byItem.has(item) ? this.byItem.get(item) : this.last;
  }

  private watchQueries(table: object): object {
    for (const name of Object.keys(table)) {
      wrapMethod(table, name, async (_given, original) => {
        try {
          return await original();
        } catch (error) {
          this.last = { error, isThrown: true };
          throw error;
        }
      });
    }
    return table;
  }
}

/** Returns the values of all fields in which one of n8n's request helpers may put an error's HTTP status. */
function statusesIn(error: unknown): number[] {
  const { statusCode, status, httpCode, response } = fieldsIn(error);
  return [statusCode, status, httpCode, fieldsIn(response).status].map(Number);
}

/** Returns what a response says about a failure, if the helper has not thrown for it. */
export function errorInResponse(response: unknown, options: Fields): object | undefined {
  const { statusCode, headers, body, ok, error, errors } = fieldsIn(response);
  // Some nodes check the status themselves, and throw an error without the response's headers.
  if (wantsFullResponse(options) && Number(statusCode) >= 400) return { statusCode, headers, body };
  // Slack and GraphQL servers report errors with HTTP 200.
  const hasFailed = ok === false || (Array.isArray(errors) && errors.length > 0);
  return hasFailed ? { body: { error, errors } } : undefined;
}

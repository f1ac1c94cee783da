import { type Fields, fieldsIn, listIn } from '../../base/core/fields';
import type { CallUsage } from './llmRequest';
import { ResponseUsage, unwrapped } from './providerUsage';

/**
 * Folds a response body, or the events of its stream, into one final response. Providers send the status 200 before the
 * model has finished, so a later failure is reported in the body or in an event.
 */
export class FoldedResponse extends ResponseUsage {
  /** The first error that the response reports. */
  error: unknown;

  override add(bodyOrEvent: unknown): this {
    this.error ??= errorIn(unwrapped(bodyOrEvent));
    return super.add(bodyOrEvent);
  }
}

function errorIn(body: Fields): unknown {
  // In the Responses API, the `error` event has the code and the message at its top level.
  const ofEvent = body.type === 'error' ? { code: body.code, message: body.message } : undefined;
  // Groq and Cohere put the error beside the usage of their last event.
  const holders = [body, listIn(body.choices)[0], body.x_groq, body.delta];
  const errors = [...holders.map((holder) => fieldsIn(holder).error), ofEvent];
  // Some servers send an empty error with every response.
  return errors.find((error) =>
    typeof error === 'string' ? error : Object.values(fieldsIn(error)).some(Boolean),
  );
}

/**
 * Describes an error inside a 200 response as a failed request. It counts as a 502, unless it has a status of its own.
 *
 * @param used the usage up to the error. It may be incomplete, or may not be billed at all
 */
export const failureInBody = (
  error: unknown,
  used: CallUsage | undefined,
  message = 'HTTP 502',
) => ({
  error: { message, error, response: { status: 502 } },
  used: used && { ...used, isUncertain: true },
});

import { withPublisher } from '../../../src/base/rabbitmq/publisher';
import type { BrokerSettings } from '../../../src/base/domain/settings';
import { dispatch, type DispatchResult } from '../../../src/engine/dispatch/dispatch';
import type { DispatchRequest } from '../../../src/engine/dispatch/request';
import type { WithRedis } from '../../../src/base/redis/client';

/** Publishes one task per request, in the same way as the "Task: Dispatch" operation. */
export async function dispatchAll(
  broker: BrokerSettings,
  requests: readonly (DispatchRequest & { readonly callbackUrl?: string })[],
  withRedis?: WithRedis,
): Promise<DispatchResult[]> {
  return await withPublisher(broker, (publisher) =>
    dispatch({
      count: requests.length,
      // Idempotency keys are derived from `origin`. Keep it constant, so that a repeated request counts as a duplicate.
      origin: () => Promise.resolve('event'),
      request: (index) => requests[index] as DispatchRequest,
      callbackUrl: (index) => requests[index]?.callbackUrl,
      publisher,
      withRedis,
    }),
  );
}

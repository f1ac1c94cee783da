import { withPublisher } from '../../src/rabbitmq/publisher';
import type { BrokerSettings } from '../../src/domain/settings';
import { dispatch, type DispatchResult } from '../../src/dispatch/dispatch';
import type { DispatchRequest } from '../../src/dispatch/request';
import type { WithRedis } from '../../src/redis/client';

/** Dispatches requests as the node does for its items. */
export async function dispatchAll(
  broker: BrokerSettings,
  requests: readonly (DispatchRequest & { readonly callbackUrl?: string })[],
  withRedis?: WithRedis,
): Promise<DispatchResult[]> {
  return await withPublisher(broker, (publisher) =>
    dispatch({
      count: requests.length,
      // The same request again is the same task.
      origin: () => Promise.resolve('event'),
      request: (index) => requests[index] as DispatchRequest,
      callbackUrl: (index) => requests[index]?.callbackUrl,
      publisher,
      withRedis,
    }),
  );
}

import type { Publisher } from '../../../src/base/domain/message';

/* Replaces `src/base/rabbitmq/publisher`: simulated processes have no connections, and publish to the simulated broker. */

/** The publisher of each simulated process, by connection name. */
export const publishers = new Map<string, Publisher>();

export async function withPublisher(
  { connectionName }: { connectionName: string },
  use: (publisher: unknown) => Promise<unknown>,
): Promise<unknown> {
  return await use(publishers.get(connectionName));
}

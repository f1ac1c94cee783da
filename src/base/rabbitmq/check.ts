import { type AgentSwarmError, RejectedError, ValidationError } from '../core/errors';
import type { BrokerSettings } from '../domain/settings';
import { BrokerConnection, type BrokerIdentity } from './connection';
import { brokerCause } from './errors';
import { ManagementApi } from './managementApi';

/**
 * Checks that at least one host accepts a connection. Also opens a channel, because an overloaded RabbitMQ may fail at
 * that step. Declares no queues or exchanges.
 *
 * @throws AgentSwarmError when all hosts fail. If one host rejects the connection and another is unreachable, the error
 *   reports the rejection, because the user can fix that in the settings.
 */
export async function checkBroker(settings: BrokerSettings): Promise<BrokerIdentity> {
  let cause: AgentSwarmError | undefined;
  for (const host of settings.hosts) {
    const one = { ...settings, hosts: [host] };
    try {
      return await checkHost(one);
    } catch (error) {
      const failure = brokerCause(error, one);
      if (!cause || (failure instanceof RejectedError && !(cause instanceof RejectedError)))
        cause = failure;
    }
  }
  throw (
    cause ?? new ValidationError('hosts', 'must list at least one host', 'Enter at least one host.')
  );
}

async function checkHost(settings: BrokerSettings): Promise<BrokerIdentity> {
  const connection = await BrokerConnection.open(settings, 'credential test', 'fail_fast');
  try {
    const channel = await connection.live?.createChannel();
    await channel?.close();
    return connection.identity;
  } catch (error) {
    throw connection.causeOf(error);
  } finally {
    await connection.close();
  }
}

/**
 * Checks that the management API belongs to the same cluster as `broker`, and that it can list the queues.
 *
 * @throws AgentSwarmError when either check fails; ValidationError when the settings have no management URL
 */
export async function checkManagement(
  settings: BrokerSettings,
  broker: BrokerIdentity,
): Promise<void> {
  const api = new ManagementApi(settings);
  const { cluster } = await api.overview();
  if (cluster !== broker.cluster) {
    // A mismatch does not prove that there are two clusters. If no cluster name is configured, each RabbitMQ node
    // reports its own name instead. The error's hint covers both causes.
    throw new RejectedError(
      'conflict',
      `The management API at ${settings.managementUrl} belongs to cluster "${cluster}", but the broker belongs to "${broker.cluster}".`,
      'Enter the Management URL of a node listed in Hosts. If both are in the same cluster, set a cluster name that all nodes share: rabbitmqctl set_cluster_name <name>.',
    );
  }
  await api.queues();
}

import type { ICredentialTestFunction, ICredentialsDecrypted } from 'n8n-workflow';

import {
  testBrokerCredential,
  testRedisCredential,
  testSwarmCredential,
} from '../../../nodes/lib/forms/credentialTest';

export type Form = NonNullable<ICredentialsDecrypted['data']>;

const presses =
  (test: ICredentialTestFunction) =>
  async (data: Form): Promise<{ status: string; message: string }> =>
    await test.call({} as ThisParameterType<ICredentialTestFunction>, {
      id: '1',
      name: 'own',
      type: 'own',
      data: { connectTimeoutSeconds: 2, ...data },
    });

/** Runs the connection test of the "Agent Swarm" credential. */
export const pressSwarm = presses(testSwarmCredential);

/** Runs the connection test of the "Agent Swarm RabbitMQ" credential. */
export const pressBroker = presses(testBrokerCredential);

/** Runs the connection test of the "Agent Swarm Redis" credential. */
export const pressStore = presses(testRedisCredential);

export const at = (...ports: number[]): string =>
  ports.map((port) => `127.0.0.1:${port}`).join(', ');

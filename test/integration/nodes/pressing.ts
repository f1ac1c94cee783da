import type { ICredentialTestFunction, ICredentialsDecrypted } from 'n8n-workflow';

import {
  testBrokerCredential,
  testRedisCredential,
  testSwarmCredential,
} from '../../../nodes/shared/credentialTest';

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

/** The test button of "Agent Swarm". */
export const pressSwarm = presses(testSwarmCredential);

/** The test button of "Agent Swarm RabbitMQ". */
export const pressBroker = presses(testBrokerCredential);

/** The test button of "Agent Swarm Redis". */
export const pressStore = presses(testRedisCredential);

export const at = (...ports: number[]): string =>
  ports.map((port) => `127.0.0.1:${port}`).join(', ');

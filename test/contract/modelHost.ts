import { join } from 'node:path';

import { brokerSchema, redisSchema } from '../../src/base/domain/settings';
import { type Forked, startForked } from '../support/process/forked';
import { type Resources, startOwning } from '../support/process/owned';
import { node24 } from '../support/process/programs';
import { deleteVhost, newVhost } from '../support/servers/rabbitMqNode';
import { shared } from '../support/n8n/sharedN8n';
import type { Servers } from './taskModelsHost';

/**
 * Runs a script from this folder as a child process for all tests in a file, on the Node.js version that n8n requires.
 *
 * @param name the RabbitMQ vhost and Redis key prefix that the process uses on the shared servers
 */
export function modelHostForAllTests<Question, Answer>(
  file: string,
  name: string,
): Pick<Forked<Question, Answer>, 'ask'> {
  let resources: Resources | undefined;
  let host: Forked<Question, Answer>;
  beforeAll(async () => {
    resources = await startOwning(async (all) => {
      const { broker, redisServer } = await shared('servers');
      const vhostUrl = await newVhost(broker, name);
      all.onStop(() => deleteVhost(broker, vhostUrl));
      const hosts = [{ host: '127.0.0.1', port: broker.port }];
      const servers: Servers = {
        broker: brokerSchema.parse({ hosts, vhost: name }),
        redis: redisSchema.parse({ kind: 'standalone', port: redisServer.port, prefix: name }),
      };
      host = await all.own(startForked(join(__dirname, file), servers, { execPath: node24() }));
      return all;
    });
  });
  afterAll(() => resources?.stop());
  return { ask: (...given) => host.ask(...given) };
}

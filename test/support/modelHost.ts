import { join } from 'node:path';

import { brokerSchema, redisSchema } from '../../src/domain/settings';
import { type Forked, startForked } from './forked';
import { type Resources, startOwning } from './owned';
import { node24 } from './programs';
import { deleteVhost, newVhost } from './rabbitMqNode';
import { shared } from './sharedN8n';
import type { Servers } from './taskModelsHost';

/**
 * Runs a program of this folder in the Node of n8n for all tests of a file.
 *
 * @param name of its vhost, and its prefix in Redis, on the shared servers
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
  }, 120_000);
  afterAll(() => resources?.stop());
  return { ask: (...given) => host.ask(...given) };
}

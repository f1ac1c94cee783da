import { randomBytes } from 'node:crypto';
import type { DemoSettings } from './settings';

/** Names of everything that the demo creates in RabbitMQ and Redis. */
export interface Names {
  /** Each queue also has a dead-letter queue, `<queue>.dead`. */
  readonly queues: {
    readonly documents: string;
    readonly research: string;
    readonly agents: string;
  };
  /** Queue of the workflow without a rate limit. Deleted after the measurement. */
  readonly unlimited: string;
  /** Prefix of every key in Redis. */
  readonly keyPrefix: string;
}

/**
 * Chooses the demo's queue names and key prefix. They normally match the example workflows. On a server that the user
 * supplies, they include a random part so that they do not collide with existing data.
 */
export function chooseNames({ rabbitmq, redis }: DemoSettings['servers']): Names {
  const suffix = randomBytes(4).toString('hex');
  const name = (plain: string) => (rabbitmq.kind === 'url' ? `demo-${suffix}.${plain}` : plain);
  return {
    queues: {
      documents: name('documents'),
      research: name('research'),
      agents: name('research.agents'),
    },
    unlimited: name('unlimited'),
    keyPrefix: redis.kind === 'url' ? `demo-${suffix}` : 'swarm',
  };
}

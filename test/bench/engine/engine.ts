import { createRequire } from 'node:module';
import { join } from 'node:path';

import type * as engineFace from '../../../src';

/** The folder of the built pack. */
export const BUILD = join(__dirname, '..', '..', '..', 'dist');

/** Where RabbitMQ and Redis are. */
export interface Urls {
  readonly brokerUrl: string;
  readonly storeUrl: string;
}

/** Consumes a queue: dedupe on, a lease for each task, one run a task that ends at once. */
export type Consume = (
  queue: string,
  inFlight: number,
  emit: engineFace.EmitEvent,
) => Promise<engineFace.Consumer>;

/** @param build folder of a built pack: compiled on the fly the same code is slower */
export function engineOf({ brokerUrl, storeUrl }: Urls, build: string): Consume {
  const load = createRequire(__filename);
  const { brokerSchema, Consumer, consumerSchema, redisSchema } = load(
    join(build, 'src', 'index.js'),
  ) as typeof engineFace;
  const at = (url: string) => ({ host: '127.0.0.1', port: Number(new URL(url).port) });
  const broker = brokerSchema.parse({ hosts: [at(brokerUrl)] });
  const redis = redisSchema.parse({ kind: 'standalone', ...at(storeUrl) });
  return (queue, inFlight, emit) =>
    Consumer.start({
      settings: consumerSchema.parse({ topology: { queue }, prefetch: inFlight, batchSize: 1 }),
      broker,
      redis,
      host: { start: () => Promise.resolve({ kind: 'succeeded' }) },
      workflow: { name: 'bench', id: 'Ab3dEf6hIj9kLm2n' },
      // As a trigger of the newest version does by default.
      storesInput: true,
      connect: 'fail_fast',
      emit,
    });
}

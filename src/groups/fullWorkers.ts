import { randomUUID } from 'node:crypto';

import type { WithRedis } from '../redis/client';
import { luaScript } from '../redis/script';

const THIS_PROCESS = randomUUID();

/**
 * This process among the workers of an installation whose slots are all held by executions that wait for groups. One worker
 * must stay out of that set, or no child could run.
 */
export class FullWorker {
  /** @param ttlMs how long the registration lasts without a renewal */
  constructor(
    private readonly withRedis: WithRedis,
    private readonly installation: string,
    private readonly ttlMs: number,
    private readonly name: string = THIS_PROCESS,
  ) {}

  /**
   * @param workers how many the installation has
   * @returns false when all other workers are full; nothing is registered then
   */
  register(workers: number): Promise<boolean> {
    return this.run('register', workers);
  }

  /** @returns whether another worker is not full */
  renew(workers: number): Promise<boolean> {
    return this.run('renew', workers);
  }

  async unregister(): Promise<void> {
    await this.withRedis((redis) =>
      redis.ask((client) => client.zrem(redis.keys.fullWorkers(this.installation), this.name)),
    );
  }

  private async run(step: 'register' | 'renew', workers: number): Promise<boolean> {
    const args = [this.name, Math.min(workers, Number.MAX_SAFE_INTEGER), this.ttlMs, step];
    const reply = await this.withRedis((redis) =>
      redis.run(registerFullWorkerScript, [redis.keys.fullWorkers(this.installation)], args),
    );
    return reply === 1;
  }
}

const registerFullWorkerScript = luaScript(__dirname, 'registerFullWorker');

import { randomUUID } from 'node:crypto';

import type { WithRedis } from '../../base/redis/client';
import { luaScript } from '../../base/redis/script';
import { lua } from '../../base/redis/scriptTypes';

const THIS_PROCESS = randomUUID();

/**
 * Marks this n8n worker as full in Redis. A worker is full when all its concurrency slots are held by executions that
 * wait for child tasks. The workers must never all be full at once: no child task could run, and the executions would
 * deadlock.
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
   * Marks this worker as full: all its concurrency slots are held by executions that wait for child tasks.
   *
   * @param workers the number of workers in the installation
   * @returns false, without registering, if all other workers are already full
   */
  register(workers: number): Promise<boolean> {
    return this.run('register', workers);
  }

  /** Keeps this worker marked as full. Returns false if all other workers are full too. */
  renew(workers: number): Promise<boolean> {
    return this.run('renew', workers);
  }

  async unregister(): Promise<void> {
    await this.withRedis((redis) =>
      redis.ask((client) => client.zrem(redis.keys.fullWorkers(this.installation), this.name)),
    );
  }

  private async run(step: 'register' | 'renew', workers: number): Promise<boolean> {
    const args = {
      worker: this.name,
      workers: Math.min(workers, Number.MAX_SAFE_INTEGER),
      ttlMs: this.ttlMs,
      step,
    };
    const reply = await this.withRedis((redis) =>
      registerFullWorkerScript.run(
        redis,
        { fullWorkers: redis.keys.fullWorkers(this.installation) },
        args,
      ),
    );
    return reply === 1;
  }
}

const registerFullWorkerScript = luaScript(__dirname, 'registerFullWorker', {
  keys: { fullWorkers: lua.key },
  args: {
    worker: lua.text,
    workers: lua.number,
    ttlMs: lua.number,
    step: lua.choice<'register' | 'renew'>(),
  },
  reply: lua.reply<0 | 1>(),
});

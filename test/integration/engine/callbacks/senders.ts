import type { ServerResponse } from 'node:http';

import { readCallbackSettings } from '../../../../src/engine/callbacks/urls';
import { checkAlertsNow } from '../../../../src/operations/monitoring/monitor';
import { monitorSchema } from '../../../../src/operations/monitoring/settings';
import { queueIdOfQueue } from '../../../../src/engine/queues/queues';
import { withRedis, withRedisOf } from '../../../../src/base/redis/client';
import { Keys } from '../../../../src/base/redis/keys';
import { getTask } from '../../../../src';
import { dispatchAll } from '../../../support/engine/dispatchAll';
import { listenOnLoopback, type Loopback, readBody } from '../../../support/process/loopback';
import { Watchers } from '../../../support/time/watchers';
import type { World } from '../../../support/engine/world';

/** The HTTP status to respond with, optionally with headers. `undefined` leaves the request hanging. */
type Reply = number | readonly [status: number, headers: Record<string, string>] | undefined;

export interface ScriptedReceiver {
  readonly url: string;
  /** The requests received so far. `at` is the arrival time in ms, from `performance.now()`. */
  readonly requests: { path: string; at: number; json: Record<string, unknown> }[];
  /** The unfinished responses to requests that were left hanging. */
  readonly open: Set<ServerResponse>;
  until(condition: () => boolean): Promise<void>;
}

/**
 * Returns helpers that start callback receivers and send tasks with callbacks. The receivers are stopped after each
 * test.
 */
export function sendersIn(world: World) {
  const servers: Loopback[] = [];
  afterEach(() => Promise.all(servers.splice(0).map((server) => server.stop())));
  const queueId = (queue = 'work') =>
    withRedis(world.redis, (redis) => queueIdOfQueue(redis, queue));
  const pendingKey = async () => new Keys(world.redis.prefix).callbacks(await queueId());
  return {
    queueId,
    pendingKey,
    pending: async () => await world.keys.client.zcard(await pendingKey()),

    async receiver(reply: (path: string, count: number) => Reply): Promise<ScriptedReceiver> {
      const requests: ScriptedReceiver['requests'] = [];
      const open = new Set<ServerResponse>();
      const watchers = new Watchers(() => `${requests.length} requests, ${open.size} open`);
      const server = await listenOnLoopback(async (request, response) => {
        const path = request.url ?? '';
        const json = JSON.parse(await readBody(request)) as Record<string, unknown>;
        requests.push({ path, json, at: performance.now() });
        const given = reply(path, requests.length);
        if (given === undefined) open.add(response.on('close', () => open.delete(response)));
        else if (typeof given === 'number') response.writeHead(given).end();
        else response.writeHead(...given).end();
        watchers.changed();
      });
      servers.push(server);
      return { url: server.url, requests, open, until: (condition) => watchers.until(condition) };
    },

    allowing: (...receivers: { readonly url: string }[]) => ({
      callbacks: readCallbackSettings({
        AGENT_SWARM_CALLBACK_URLS: receivers.map(({ url }) => url).join(),
      }),
    }),

    /** Dispatches a task. `key` is its idempotency key, so tasks that share it are duplicates. */
    async dispatch(taskId: string, callbackUrl?: string, { queue = 'work', key = taskId } = {}) {
      const to = { kind: 'queue', queue } as const;
      const task = { to, intent: 'x', taskId, deduplicateBy: 'custom', customKey: key } as const;
      const results = await dispatchAll(
        world.broker,
        [{ ...task, callbackUrl }],
        withRedisOf(world.redis),
      );
      expect(results).toMatchObject([{ ok: true }]);
    },

    /** Writes `count` callbacks to Redis, in the format of version 1.1. The callbacks are due immediately. */
    async makeDue(count: number, urlOf: (index: number) => string, fields: object = {}) {
      const [key, now] = [await pendingKey(), Date.now()];
      const entries = Array.from({ length: count }, (_, index) => [
        now,
        JSON.stringify({
          to: `${urlOf(index)} t${index}`,
          state: 'done',
          ended: `${now}`,
          ...fields,
        }),
      ]);
      await world.keys.client.zadd(key, ...entries.flat());
      await world.keys.client.pexpire(key, 90 * 86_400_000);
      await world.keys.client.publish(`${key}-due`, '');
    },

    async statusOf(key: string, queue = 'work') {
      const name = { queueId: await queueId(queue), key };
      return (await withRedis(world.redis, (redis) => getTask(redis, name))).callbacks?.[0];
    },

    async alerts() {
      const settings = monitorSchema.parse({ watch: ['callbacks_failed'] });
      return (await checkAlertsNow(settings, world)).alerts;
    },
  };
}

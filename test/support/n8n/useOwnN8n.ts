import { closeIdleRedisClients } from '../../../src/base/redis/client';
import { watchTasks, type Tasks } from '../clients/watchTasks';
import { MODE } from './mode';
import { startOwnN8n, type OwnN8n, type OwnN8nOptions } from './sharedWorld';

type Options = Omit<OwnN8nOptions, 'mode'>;

/**
 * Starts an n8n in the file's mode, which its tests may kill. It is headless unless the options say otherwise.
 *
 * @param options a function if they depend on something that must be started first
 * @returns an object that is filled in `beforeAll`
 */
export function useOwnN8n(
  options: Options | (() => Promise<Options>) = {},
): OwnN8n & { readonly tasks: Tasks } {
  const world = {} as OwnN8n & { tasks: Tasks };
  beforeAll(async () => {
    const given = typeof options === 'function' ? await options() : options;
    Object.assign(world, await startOwnN8n({ mode: MODE, headless: true, ...given }));
    world.tasks = await watchTasks(world.keys);
  });
  afterAll(async () => {
    world.tasks?.stop();
    await closeIdleRedisClients();
    await world.stop?.();
  });
  return world;
}

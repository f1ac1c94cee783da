import { createSecretKey } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';

import * as engine from '../../../src';
import type { FeatureNotes } from '../../support/releases/scenes/featureScene';
import type { JournalNotes } from '../../support/releases/scenes/journalScene';
import type { OperationsNotes } from '../../support/releases/scenes/operationsScene';
import type { RepairNotes } from '../../support/releases/scenes/repairScene';
import { clientOf } from '../../support/engine/engineClient';
import { integrationServers, withLatency } from '../../support/servers/integrationServers';
import { connectPlainBroker } from '../../support/clients/plainRabbitmq';
import { deleteVhost, newVhost } from '../../support/servers/rabbitMqNode';
import { FIXTURES, loadRelease, type Release } from '../../support/releases/release';
import {
  addressShift,
  bodyOf,
  declareStored,
  publishStored,
  type Restoring,
  type StoredData,
  type StoredMessage,
  writeKeys,
} from '../../support/releases/storedData';
import { eventually } from '../../support/time/until';
import { newWorld, type World } from '../../support/engine/world';

/** The recordings that `stored.json` holds beside that of `scene.ts`. */
interface Recordings {
  readonly features: StoredData & { readonly notes: FeatureNotes };
  readonly operations: StoredData & { readonly notes: OperationsNotes };
  readonly repairs: StoredData & { readonly notes: RepairNotes };
  readonly journals: StoredData & { readonly notes: JournalNotes };
}

export interface RecordedData<Name extends keyof Recordings> {
  readonly stored: Recordings[Name];
  readonly release: Release;
  readonly world: World;
  /**
   * Restores all recorded Redis keys, and the recorded messages of the given queues, including their lanes, dead
   * letters and delayed messages.
   *
   * @returns the offset added to the recorded timestamps, in ms
   */
  restore(
    queues: readonly string[],
    options?: Omit<Restoring, 'port'> & { readonly withoutDelayed?: boolean },
  ): Promise<number>;
  /** Waits until all of the given tasks are in `state`. */
  reaches(state: string, queue: string, ...tasks: string[]): Promise<void>;
  /** Waits until the queue has no message left, ready or unacked. */
  drained(queue: string): Promise<void>;
}

/**
 * Registers Jest hooks that prepare each test to restore the data recorded by a scene. The tests share one vhost,
 * because declaring its queues takes seconds. Each test has its own key prefix and starts with empty queues.
 *
 * @returns an object whose `world` is replaced before each test
 */
export function recordedDataOf<Name extends keyof Recordings>(
  version: string,
  name: Name,
): RecordedData<Name> {
  const text = readFileSync(join(FIXTURES, version, 'stored.json'), 'utf8');
  const stored = (JSON.parse(text) as Recordings)[name];
  let url: string;
  let release: Release;
  let world: World;
  beforeAll(async () => {
    const { broker } = integrationServers();
    release = await loadRelease(version);
    url = await newVhost(broker, stored.vhost);
    const plain = await connectPlainBroker(url, broker);
    await declareStored(plain.channel, stored);
    await plain.close();
  });
  afterAll(() => deleteVhost(integrationServers().broker, url));
  beforeEach(async () => {
    world = await newWorld(undefined, { url, giveBack: () => Promise.resolve() });
    const queues = stored.definitions.queues.map((queue) => queue.name);
    for (const queue of queues) await world.plain.channel.purgeQueue(queue);
  });
  afterEach(() => world.end());
  return {
    stored,
    get release() {
      return release;
    },
    get world() {
      return world;
    },
    async restore(queues, { withoutDelayed, ...options } = {}) {
      const restoring = { port: withLatency(integrationServers().broker.port), ...options };
      const shiftMs = await writeKeys(world.keys, stored, restoring);
      const isWanted = (message: StoredMessage) =>
        message.queue.startsWith('swarm.')
          ? !withoutDelayed && queues.includes(String(headersOf(message)['x-swarm-queue']))
          : queues.includes(message.queue.replace(/\.(?:dead|lane\.\d+)$/, ''));
      const messages = stored.messages
        .filter(isWanted)
        .map((message) => withCallbacksMoved(message, release, stored, restoring));
      await publishStored(world.plain, { ...stored, messages });
      return shiftMs;
    },
    async reaches(state, queue, ...tasks) {
      const { task } = clientOf(engine, world);
      await eventually(async () => {
        const found = await Promise.all(tasks.map((key) => task(queue, key)));
        expect(found.filter((report) => report.state !== state)).toEqual([]);
      });
    },
    async drained(queue) {
      await world.plain.waitForDepth(queue, 0);
      await world.plain.waitForUnacked(queue, 0);
    },
  };
}

export const headersOf = ({ properties }: StoredMessage) =>
  properties.headers as Record<string, unknown>;

const CALLBACKS = 'x-swarm-callbacks';

/**
 * Points the callback URLs of a message at the test's receiver. This invalidates the signature, so the message is
 * re-signed with the release's own code and the recorded secret.
 */
function withCallbacksMoved(
  message: StoredMessage,
  release: Release,
  stored: StoredData,
  restoring: Restoring,
): StoredMessage {
  const recorded = headersOf(message);
  const callbacks = recorded[CALLBACKS] as string[] | undefined;
  if (!callbacks) return message;
  const [id = ''] = String(recorded['x-swarm-signature']).split('.');
  const secrets = stored.keys[':1:signing-keys']?.value as Record<string, string>;
  const { signedMessage } = release.internal('base/messages/signature', 'messages/signature') as {
    signedMessage(message: object, key: object): { headers: object };
  };
  const moved = { ...recorded, [CALLBACKS]: callbacks.map(addressShift(stored, restoring)) };
  const { headers } = signedMessage(
    { headers: moved, body: bodyOf(message) },
    { id, secret: createSecretKey(secrets[id] ?? '', 'base64') },
  );
  return { ...message, properties: { ...message.properties, headers } };
}

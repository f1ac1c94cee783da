import { createSecretKey, randomBytes } from 'node:crypto';

import { ClosedError } from '../core/errors';
import { perObject } from '../core/maps';
import { sleep } from '../core/timers';
import type { Delivery, Outgoing } from '../domain/message';
import {
  isSignedText,
  signedMessage,
  signedText,
  signerIn,
  signerOfText,
  type SigningKey,
  withoutForgedHeaders,
} from '../messages/signature';
import { currentTime, learnTime } from '../core/time';
import type { RedisClient } from './client';
import { luaScript, pairsOf } from './script';
import { lua } from './scriptTypes';

/** Whether to replace the signing secret: see `signingKeys.lua`. */
type Mode = 'keep' | 'rotate' | 'rotate_all';

const signingKeysScript = luaScript(__dirname, 'signingKeys', {
  keys: { secrets: lua.key },
  args: {
    newId: lua.text,
    newSecret: lua.text,
    mode: lua.choice<Mode>(),
    overlapMs: lua.number,
    knownMade: lua.optional(lua.text),
    known: lua.list({ id: lua.text, text: lua.text }),
  },
  reply: lua.reply<[now: string, made: string, signingId: string, ...idsAndSecrets: string[]]>(),
});

/** Interval at which every process reloads the signing secrets, in ms. */
const REFRESH_MS = 5000;
/** If Redis loses the signing secrets, every process writes its cached secrets back within this time, in ms. */
const RESTORED_MS = 3 * REFRESH_MS;
/** Minimum time for which a rotated secret stays valid, in ms. Other processes sign with it until their next reload. */
export const MIN_OVERLAP_MS = 120_000;

interface StoredKey extends SigningKey {
  /** The value stored in Redis: the secret, followed by its expiry if it has been rotated out. */
  readonly text: string;
}

/**
 * Signs and verifies messages and delivery tokens, using secrets that all processes share through Redis. Anyone with
 * read or write access to that Redis can therefore sign too.
 */
export class Signer {
  private keys: ReadonlyMap<string, StoredKey> = new Map();
  private signing: SigningKey | undefined;
  /** When the Redis hash of secrets was created (Unix time in ms). A change means that Redis lost the secrets. */
  private made = '';
  /**
   * The ID of the secret that was most recently missing from Redis. Remembering it avoids repeated lookups when many
   * dead letters were signed with the same expired secret.
   */
  private unknown: string | undefined;
  private reading: Promise<void> | undefined;

  /**
   * Reloads the secrets periodically until the Redis client is closed. That way messages need not wait for a read,
   * rotations take effect quickly, and lost secrets are restored.
   */
  constructor(private readonly redis: RedisClient) {
    const read = () =>
      this.read().catch((error: unknown) => {
        if (error instanceof ClosedError) clearInterval(reading);
      });
    const reading = setInterval(() => void read(), REFRESH_MS).unref();
    void read();
  }

  /** Reads the secrets if they are not known yet. @throws UnavailableError while Redis is unavailable */
  async ready(): Promise<this> {
    if (!this.signing) await this.read();
    return this;
  }

  /**
   * Reads the secrets, and writes back those that Redis has lost.
   *
   * @throws UnavailableError while Redis is unavailable
   */
  async read(): Promise<void> {
    this.reading ??= this.exchange('keep', 0).finally(() => (this.reading = undefined));
    await this.reading;
  }

  /**
   * Switches to a new signing secret.
   *
   * @param overlapMs how long the previous secret stays valid; at least 2 minutes
   * @param limitsAll whether secrets that were replaced earlier also expire within `overlapMs`
   */
  async rotate(overlapMs: number, limitsAll = false): Promise<void> {
    await this.exchange(limitsAll ? 'rotate_all' : 'rotate', Math.max(MIN_OVERLAP_MS, overlapMs));
  }

  /** Signs a message. Leaves it unsigned if Redis has not been reachable since this process started. */
  sign(message: Outgoing): Outgoing {
    return this.signing ? signedMessage(message, this.signing) : message;
  }

  /** Like `sign`, for a string. The string must not contain a dot. */
  signText(text: string): string {
    return this.signing ? signedText(text, this.signing) : text;
  }

  /**
   * Removes the headers that only this package writes, unless the message has a valid signature.
   *
   * @throws UnavailableError while Redis is unavailable and the secret is not known yet
   */
  async verified(delivery: Delivery): Promise<Delivery> {
    await this.learn(signerIn(delivery));
    return withoutForgedHeaders(delivery, this.keys);
  }

  /**
   * Returns whether a string has a valid signature from this package.
   *
   * @throws UnavailableError while Redis is unavailable and the secret is not known yet
   */
  async isOurs(signed: string): Promise<boolean> {
    const id = signerOfText(signed);
    if (id === '') return false;
    await this.learn(id);
    return isSignedText(signed, this.keys);
  }

  /**
   * Fetches the secret with this ID unless it is cached. If Redis has recently lost its secrets, waits for other
   * processes to restore them.
   */
  private async learn(id: string | undefined): Promise<void> {
    await this.ready();
    for (let reads = 0; id !== undefined && !this.keys.has(id); reads += 1) {
      const isRestored = reads > 15 || currentTime() - Number(this.made) > RESTORED_MS;
      // Treat the secret as unknown only after two reads. Concurrent callers share one Redis request, so the first read
      // may return data from before the secret was created.
      if (isRestored && (reads > 1 || id === this.unknown)) {
        this.unknown = id;
        return;
      }
      if (!isRestored) await sleep(REFRESH_MS / 5);
      await this.read();
    }
  }

  /** Sends the cached secrets to Redis, in case Redis has lost them, and loads the currently valid secrets. */
  private async exchange(mode: Mode, overlapMs: number): Promise<void> {
    const fresh = {
      newId: randomBytes(6).toString('hex'),
      newSecret: randomBytes(32).toString('base64'),
    };
    const requestedAt = Date.now();
    const [now, made, signing, ...valid] = await signingKeysScript.run(
      this.redis,
      { secrets: this.redis.keys.signingKeys() },
      { ...fresh, mode, overlapMs, knownMade: this.made, known: [...this.keys.values()] },
    );
    learnTime(Number(now), requestedAt);
    this.keys = new Map(
      pairsOf(valid).map(([id, text]) => {
        const [secret = ''] = text.split(' ');
        return [id, { id, text, secret: createSecretKey(secret, 'base64') }];
      }),
    );
    this.signing = this.keys.get(signing);
    this.made = made;
  }
}

/** Returns the shared `Signer` of a Redis client, creating it on first use. */
export const signerOf = perObject((redis: RedisClient): Signer => new Signer(redis));

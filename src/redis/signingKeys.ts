import { createSecretKey, randomBytes } from 'node:crypto';

import type { Delivery, Outgoing } from '../domain/message';
import { ClosedError, sleep } from '../core/retryWhileUnavailable';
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

const signingKeysScript = luaScript(__dirname, 'signingKeys');

/** How often every process reads the secrets again, ms. */
const REFRESH_MS = 5000;
/** After Redis lost the secrets, every process has written back the ones that it knew by then, ms. */
const RESTORED_MS = 3 * REFRESH_MS;
/** How long a replaced secret stays valid at least, ms: other processes sign with it until they read again. */
export const MIN_OVERLAP_MS = 120_000;

interface StoredKey extends SigningKey {
  /** As Redis has it: the secret, and until when it is valid if it was replaced. */
  readonly text: string;
}

/**
 * Signs and verifies messages and deliveries of this package, with secrets that all processes share through Redis.
 * Whoever can read or write that Redis can sign as well.
 */
export class Signer {
  private keys: ReadonlyMap<string, StoredKey> = new Map();
  private signing: SigningKey | undefined;
  /** When the hash of the secrets was created, ms since 1970. A later time means that Redis lost them. */
  private made = '';
  /** The last id that Redis did not know. Thousands of dead letters may have the same old one. */
  private unknown: string | undefined;
  private reading: Promise<void> | undefined;

  /**
   * Reads the secrets regularly until the Redis client is closed, so that no message waits for them, a replaced one is
   * soon no longer used, and lost ones are written back.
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
    this.reading ??= this.exchange('0', 0).finally(() => (this.reading = undefined));
    await this.reading;
  }

  /**
   * Signs with a new secret from now on.
   *
   * @param overlapMs how long the secret before it stays valid, 2 minutes at least
   */
  async rotate(overlapMs: number): Promise<void> {
    await this.exchange('1', Math.max(MIN_OVERLAP_MS, overlapMs));
  }

  /** Leaves the message unsigned when Redis was never available since this process started. */
  sign(message: Outgoing): Outgoing {
    return this.signing ? signedMessage(message, this.signing) : message;
  }

  /** The same for a text, which must not contain a dot. */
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
   * Whether this package signed a text.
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
   * Reads a secret that is not known yet. After Redis lost its secrets, this waits until other processes have written
   * them back.
   */
  private async learn(id: string | undefined): Promise<void> {
    await this.ready();
    for (let reads = 0; id !== undefined && !this.keys.has(id); reads += 1) {
      const isRestored = reads > 15 || currentTime() - Number(this.made) > RESTORED_MS;
      // One read is not enough: it may have begun for another message, before the secret was created.
      if (isRestored && (reads > 1 || id === this.unknown)) {
        this.unknown = id;
        return;
      }
      if (!isRestored) await sleep(REFRESH_MS / 5);
      await this.read();
    }
  }

  /** @param create `1` to sign with a new secret, `0` to create one only when there is none */
  private async exchange(create: '0' | '1', overlapMs: number): Promise<void> {
    const fresh = [randomBytes(6).toString('hex'), randomBytes(32).toString('base64')] as const;
    const known = [...this.keys.values()].flatMap(({ id, text }) => [id, text]);
    const requestedAt = Date.now();
    const [now, made = '', signing = '', ...valid] = (await this.redis.run(
      signingKeysScript,
      [this.redis.keys.signingKeys()],
      [...fresh, create, overlapMs, this.made, ...known],
    )) as string[];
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

const signers = new WeakMap<RedisClient, Signer>();

/** The signer of a Redis client. */
export function signerOf(redis: RedisClient): Signer {
  const signer = signers.get(redis) ?? new Signer(redis);
  signers.set(redis, signer);
  return signer;
}

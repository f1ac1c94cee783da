import type { BlockList } from 'node:net';
import { randomBytes, scryptSync, timingSafeEqual } from 'node:crypto';

import { getConnInfo } from '@hono/node-server/conninfo';
import type { Context } from 'hono';
import { deleteCookie, getSignedCookie, setSignedCookie } from 'hono/cookie';

import { sha256 } from '../../core/json';
import { truncate } from '../../core/text';
import { familyOf, readProxies, type SignIn } from './proxies';

/** Somebody who has logged in. */
export interface User {
  readonly name: string;
  /** False: may only read. */
  readonly mayAct: boolean;
  /** True when a proxy has signed the person in. */
  readonly isFromProxy?: boolean;
}

export interface Passwords {
  /** Without it, whoever has the link that the server prints may log in once, within an hour. */
  readonly full?: string | undefined;
  /** For people who may only read. */
  readonly viewer?: string | undefined;
}

/** `wait`: too many passwords from this address were wrong, so this one was not looked at. */
export type Login = 'open' | 'wrong' | 'wait';

const MAX_NAME = 80;
const SESSION_SECONDS = 12 * 3600;
const LINK_MS = 3_600_000;
/** Wrong passwords after which each further one makes their address wait, twice as long each time. */
const FREE_GUESSES = 5;
const MAX_WAIT_MS = 60_000;
/**
 * Wrong passwords count until there was none for this long, ms. A login does not end it: who knows one password may
 * guess the other one. Longer than the longest wait, so that a pause gains no guesses.
 */
const FORGET_MS = 15 * 60_000;
/** Addresses with wrong passwords that are remembered. */
const MAX_ADDRESSES = 10_000;

interface Failures {
  readonly count: number;
  /** ms of the monotonic clock. */
  readonly at: number;
  readonly blockedUntil: number;
}

/**
 * Sessions in a signed cookie. Its key is derived from the passwords: restarts and other copies of the server accept
 * it, and a new password ends all sessions.
 */
export class Sessions {
  private readonly secret: string;
  private readonly proxies: BlockList | undefined;
  /** Browsers send cookies to all ports and paths of a host, so each server has a name of its own. */
  private readonly cookie: string;
  private readonly linkUntil = Date.now() + LINK_MS;
  private token: string | undefined;
  /** By the address that they came from. */
  private readonly failures = new Map<string, Failures>();

  /**
   * @param environment what the server shows: copies for one environment share their sessions
   * @param address where the server listens at each start
   */
  constructor(
    private readonly passwords: Passwords,
    environment: string,
    address: string | undefined,
    private readonly signIn?: SignIn,
  ) {
    this.proxies = signIn && readProxies(signIn);
    const { full, viewer = '' } = passwords;
    this.token = full === undefined ? randomBytes(24).toString('base64url') : undefined;
    const source = full === undefined ? randomBytes(32) : `${full}\n${viewer}`;
    this.secret = scryptSync(source, 'agent-swarm session', 32).toString('hex');
    // Without a password each start has another secret, and its cookies would pile up in the browser.
    const owner = (full === undefined && address) || this.secret;
    this.cookie = `agent_swarm_${sha256(`${environment}\n${owner}`).slice(0, 12)}`;
  }

  /** For the link to the login; it works once. Undefined when there is a password. */
  get linkToken(): string | undefined {
    return this.token;
  }

  /** Whether a link lets somebody in who may act, instead of a password. */
  get hasLink(): boolean {
    return this.passwords.full === undefined;
  }

  /** Whether there is no password at all. */
  get needsLink(): boolean {
    return this.hasLink && this.passwords.viewer === undefined;
  }

  async login(context: Context, name: string, secret: string): Promise<Login> {
    const { address = '' } = getConnInfo(context).remote;
    // Whoever has one IPv6 address has the whole network of its first four groups.
    const from = address.split(':').slice(0, 4).join(':');
    const now = performance.now();
    const before = this.failures.get(from);
    if (before && now < before.blockedUntil) return 'wait';
    const { full, viewer } = this.passwords;
    const token = Date.now() < this.linkUntil ? this.token : undefined;
    const mayAct = isSame(secret, full ?? token);
    if (!mayAct && !isSame(secret, viewer)) {
      const count = before && now - before.at < FORGET_MS ? before.count + 1 : 1;
      const waitMs = count > FREE_GUESSES ? 1000 * 2 ** (count - FREE_GUESSES) : 0;
      // Set again, so that the first one in the map is the oldest.
      this.failures.delete(from);
      const [oldest] = this.failures.keys();
      if (this.failures.size >= MAX_ADDRESSES && oldest !== undefined) this.failures.delete(oldest);
      const blockedUntil = now + Math.min(waitMs, MAX_WAIT_MS);
      this.failures.set(from, { count, at: now, blockedUntil });
      return 'wrong';
    }
    // The link is for whoever may act: a viewer leaves it.
    if (mayAct) this.token = undefined;
    const user: User = { name: truncate(name.trim(), MAX_NAME) || 'somebody', mayAct };
    const until = Date.now() + SESSION_SECONDS * 1000;
    const isSecure = [new URL(context.req.url).protocol, context.req.header('x-forwarded-proto')];
    await setSignedCookie(context, this.cookie, JSON.stringify([user, until]), this.secret, {
      httpOnly: true,
      // Not Strict: a link in an alert must open the page, not the login.
      sameSite: 'Lax',
      secure: isSecure.some((protocol) => protocol?.startsWith('https')),
      maxAge: SESSION_SECONDS,
    });
    return 'open';
  }

  /** Ends the login of this browser. */
  logout(context: Context): void {
    deleteCookie(context, this.cookie);
  }

  /** Whom a proxy has signed in. */
  signedIn(context: Context): User | undefined {
    const { address = '' } = getConnInfo(context).remote;
    const given = this.signIn && context.req.header(this.signIn.header);
    if (!given || !this.proxies?.check(address, familyOf(address))) return;
    // Node reads headers as Latin-1.
    const name = truncate(Buffer.from(given, 'latin1').toString().trim(), MAX_NAME);
    return name === '' ? undefined : { name, mayAct: true, isFromProxy: true };
  }

  async user(context: Context): Promise<User | undefined> {
    const signedIn = this.signedIn(context);
    if (signedIn) return signedIn;
    const cookie = await getSignedCookie(context, this.secret, this.cookie);
    if (!cookie) return undefined;
    const [user, until] = JSON.parse(cookie) as [User, number];
    return Date.now() < until ? user : undefined;
  }
}

function isSame(given: string, right: string | undefined): boolean {
  if (right === undefined) return false;
  const [one, other] = [given, right].map((text) => scryptSync(text, 'compare', 32, { N: 1024 }));
  return timingSafeEqual(one as Buffer, other as Buffer);
}

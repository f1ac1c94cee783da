import { RejectedError } from './errors';

/** Minimum interval between two reloads of the same credential, in ms. */
const REREAD_MS = 1000;

/**
 * Caches the credential last returned by each reload function. All connections that use the credential share the entry.
 */
const lastReads = new WeakMap<() => Promise<Login>, { settings: Promise<Login>; at: number }>();

interface Login {
  readonly username: string;
  readonly password: string;
  readonly sentinelUsername?: string;
  readonly sentinelPassword?: string;
}

/**
 * Holds a connection's settings and reloads its login after an authentication failure, so that passwords can be rotated
 * without a restart. Only user names and passwords are updated: a different host or virtual host would hold different
 * tasks.
 */
export class CredentialRefresher<Settings extends Login> {
  /**
   * Functions that reload the credential, registered by the callers that share the connection. The value is a reference
   * count.
   */
  private readonly reloads = new Map<() => Promise<Settings>, number>();

  /** @param reload reads the current credential; without a reload function, the initial login is never replaced */
  constructor(
    private current: Settings,
    reload?: () => Promise<Settings>,
  ) {
    this.reloadWith(reload);
  }

  get settings(): Settings {
    return this.current;
  }

  /**
   * Registers the reload function of another caller that shares the connection. Callers may use separate credentials
   * with identical content, and a password change may reach only one of those credentials.
   *
   * @returns a function that unregisters `reload`
   */
  reloadWith(reload: (() => Promise<Settings>) | undefined): () => void {
    if (!reload) return () => undefined;
    const { reloads } = this;
    reloads.set(reload, (reloads.get(reload) ?? 0) + 1);
    return () => {
      const others = (reloads.get(reload) ?? 1) - 1;
      if (others > 0) reloads.set(reload, others);
      else reloads.delete(reload);
    };
  }

  /**
   * Reloads a credential if `error` is a rejected login. The registered credentials are tried round-robin, each at most
   * once a second. If the reload fails, the current login is kept.
   *
   * @returns whether the login has changed
   */
  async refreshAfter(error: unknown): Promise<boolean> {
    const [next] = this.reloads;
    if (!next || !isLoginRefusal(error)) return false;
    const [reload, users] = next;
    this.reloads.delete(reload);
    this.reloads.set(reload, users);
    const { username, password, sentinelUsername, sentinelPassword } = await readOnceASecond(
      reload,
    ).catch(() => this.current);
    const before = this.current;
    this.current = { ...before, username, password, sentinelUsername, sentinelPassword };
    return JSON.stringify(this.current) !== JSON.stringify(before);
  }
}

/**
 * Whether the server rejected the login. `vhost_not_found` counts, because it is also reported for a user who has no
 * permissions in the virtual host.
 */
function isLoginRefusal(error: unknown): boolean {
  return (
    error instanceof RejectedError &&
    (error.code === 'authentication_failed' || error.code === 'vhost_not_found')
  );
}

async function readOnceASecond(reload: () => Promise<Login>): Promise<Login> {
  let last = lastReads.get(reload);
  if (!last || performance.now() - last.at >= REREAD_MS) {
    last = { settings: reload(), at: performance.now() };
    lastReads.set(reload, last);
  }
  return await last.settings;
}

import { ValidationError } from '../../base/core/errors';
import { sha256 } from '../../base/core/sha256';
import type { IntakeSettings } from './intakeSettings';
import { keyPrefix } from './intakeTask';
import { CREATE_KEY, KeyFile, MIN_KEY_LENGTH } from './keyFile';

export interface Client {
  readonly name: string;
  readonly queues: readonly string[];
  /** The tenant for all of this API client's tasks, if the configuration file (`serve --intake <file>`) sets one. */
  readonly tenant?: string | undefined;
}

type Environment = Readonly<Record<string, string | undefined>>;

/** An API client, and the sources of its API keys. */
interface Account {
  readonly client: Client;
  /** SHA-256 hash of the API key from the `key_env` variable. */
  readonly fixed: string | undefined;
  readonly file: KeyFile | undefined;
  /** The last problem logged for the key file, so that the message is not repeated. */
  logged?: string | undefined;
}

/** How long key files are cached before they are read again, in ms. */
const FRESH_MS = 1000;

/**
 * Authenticates API clients by their key. A client's keys come from an environment variable (`key_env`) or from a key
 * file. Key files can change while the server runs.
 *
 * Each key is owned by one client, and is valid only while it is in that client's variable or file:
 *
 * - A key in a client's variable belongs to that client. Any other key belongs to the first client whose file contained
 *   it.
 * - Copying a key into another client's file has no effect. The key keeps its owner, and the owner can still revoke it.
 * - If a new key appears in several files at once, it has no owner until only one file contains it.
 * - A client gives up a key only by removing it from a file that still has other keys. If the file has no valid keys
 *   left, the client remains the owner, so restoring the file restores access.
 */
export class ApiKeys {
  private readAt = -Infinity;
  private reading: Promise<void> | undefined;
  /**
   * Maps the hash of each API key to the key's owner. Hashes prevent a timing attack: the lookup time does not reveal
   * how much of a guessed key is correct.
   */
  private owners: ReadonlyMap<string, Account> = new Map();
  /** For each API key, the clients whose configuration contained it when the key files were last read. */
  private listers: ReadonlyMap<string, readonly Account[]> = new Map();

  private constructor(
    private readonly accounts: readonly Account[],
    private readonly log: (text: string) => void,
  ) {}

  /**
   * Loads the API keys from environment variables and key files.
   *
   * @param log called once when a key file has a problem, and again when it is fixed. Such problems never prevent
   *   start-up.
   * @throws ValidationError if a key from an environment variable is missing, too short or shared by two clients, or if
   *   a client names an unknown queue
   */
  static async read(
    settings: IntakeSettings,
    env: Environment,
    log: (text: string) => void,
  ): Promise<ApiKeys> {
    const keys = new ApiKeys(readAccounts(settings, env), log);
    await keys.readFiles();
    return keys;
  }

  /** Returns the client that an `Authorization: Bearer` header identifies, or undefined if the API key is invalid. */
  async authenticate(authorization = ''): Promise<Client | undefined> {
    const [, key = ''] = /^Bearer +(\S+)$/i.exec(authorization) ?? [];
    const hash = sha256(key);
    if (performance.now() - this.readAt > FRESH_MS) this.reading ??= this.readFiles();
    // For a known key, wait only for its owner's file to reload, so that one slow file does not delay other clients.
    const known = this.owners.get(hash);
    if (known?.fixed !== hash) await known?.file?.reading;
    if (known && lists(known, hash)) return known.client;
    await this.reading;
    const owner = this.owners.get(hash);
    return owner && lists(owner, hash) ? owner.client : undefined;
  }

  private async readFiles(): Promise<void> {
    this.readAt = performance.now();
    await Promise.all(this.accounts.flatMap(({ file }) => file?.refresh() ?? []));
    this.reading = undefined;
    this.assignOwners();
    for (const account of this.accounts) this.report(account);
  }

  private assignOwners(): void {
    const listers = new Map<string, Account[]>();
    for (const account of this.accounts) {
      for (const hash of hashesOf(account))
        listers.set(hash, [...(listers.get(hash) ?? []), account]);
    }
    const owners = new Map(
      [...this.owners].filter(([, { file }]) => file?.content.hashes.size === 0),
    );
    for (const [hash, all] of listers) {
      const isKept = this.listers.get(hash)?.some((account) => all.includes(account));
      const owner =
        all.find(({ fixed }) => fixed === hash) ??
        (isKept ? this.owners.get(hash) : owners.get(hash)) ??
        (all.length === 1 ? all[0] : undefined);
      if (owner) owners.set(hash, owner);
    }
    this.owners = owners;
    this.listers = listers;
  }

  private report(account: Account): void {
    const { client, fixed, file } = account;
    if (!file) return;
    const { hashes, problem } = file.content;
    const foreign = [...hashes].filter((hash) => this.owners.get(hash) !== account);
    const problems = [problem, foreign[0] && `${file.field} ${this.conflict(foreign[0], account)}`];
    const found = problems.filter(Boolean).join(' ');
    const name = JSON.stringify(client.name);
    let effect = `The other keys of ${name} stay valid.`;
    if (foreign.length === hashes.size) {
      effect = fixed
        ? `Only the key in key_env is valid for ${name}.`
        : `The API client ${name} is locked out until the file has a valid key.`;
    }
    const text = found === '' ? undefined : `${found} ${effect}`;
    if (text !== account.logged) this.log(text ?? `${file.field} is valid again.`);
    account.logged = text;
  }

  private conflict(hash: string, account: Account): string {
    const other = this.owners.get(hash) ?? this.listers.get(hash)?.find((one) => one !== account);
    return `has the API key of "${other?.client.name}", which is ignored there. ${OWN_KEY}`;
  }
}

const OWN_KEY = 'Use a separate key for each client.';

const lists = ({ fixed, file }: Account, hash: string): boolean =>
  fixed === hash || !!file?.content.hashes.has(hash);

const hashesOf = ({ fixed, file }: Account): ReadonlySet<string> =>
  new Set([...(fixed ? [fixed] : []), ...(file?.content.hashes ?? [])]);

function readAccounts({ clients, queues }: IntakeSettings, env: Environment): Account[] {
  const all = Object.keys(queues);
  const byPrefix = new Map<string, string>();
  const byKey = new Map<string | undefined, string>();
  return Object.entries(clients).map(([name, settings]) => {
    const { queues: own = all, tenant, key_env: variable, key_file: path } = settings;
    const field = `clients.${name}`;
    const unknown = own.find((queue) => !all.includes(queue));
    if (unknown !== undefined) {
      const hint = 'Add it to queues, or correct the name.';
      throw new ValidationError(`${field}.queues`, `contains an unknown queue: "${unknown}"`, hint);
    }
    const same = byPrefix.get(keyPrefix(name));
    if (same !== undefined) {
      const problem = `would share its tasks with "${same}"`;
      throw new ValidationError(field, problem, 'Rename one of them.');
    }
    byPrefix.set(keyPrefix(name), name);
    const fixed = variable && sha256(readVariable(env, variable, `${field}.key_env`));
    if (variable && byKey.has(fixed)) {
      throw new ValidationError(variable, `has the same API key as "${byKey.get(fixed)}"`, OWN_KEY);
    }
    byKey.set(fixed, name);
    const file = path === undefined ? undefined : new KeyFile(path, `${field}.key_file`);
    return { client: { name, queues: own, tenant }, fixed, file };
  });
}

function readVariable(env: Environment, variable: string, field: string): string {
  // Trim the key: a secret created from a file often ends with a line break, which an HTTP header cannot contain.
  const key = env[variable]?.trim();
  if (key === undefined) {
    // Show `key_env` only if it looks like a variable name, because the user may have entered the API key itself.
    const shown = /^[A-Z][A-Z\d_]*$/.test(variable) ? ` (${variable})` : '';
    const problem = `refers to an environment variable that is not set${shown}`;
    const hint = 'Enter the name of the variable that contains the key.';
    throw new ValidationError(field, problem, hint);
  }
  if (key.length >= MIN_KEY_LENGTH) return key;
  throw new ValidationError(variable, `has fewer than ${MIN_KEY_LENGTH} characters`, CREATE_KEY);
}

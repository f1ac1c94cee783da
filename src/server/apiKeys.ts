import { ValidationError } from '../core/errors';
import { sha256 } from '../core/json';
import { type IntakeSettings, keyPrefix } from './intake';
import { CREATE_KEY, KeyFile, MIN_KEY_LENGTH } from './keyFile';

export interface Client {
  readonly name: string;
  readonly queues: readonly string[];
  /** The tenant of all its tasks, if the intake file fixes one. */
  readonly tenant?: string | undefined;
}

type Environment = Readonly<Record<string, string | undefined>>;

/** A client with the sources of its keys. */
interface Account {
  readonly client: Client;
  /** The hash of the key in `key_env`. */
  readonly fixed: string | undefined;
  readonly file: KeyFile | undefined;
  /** The problem of its file that was logged last. */
  logged?: string | undefined;
}

/** How long keys from files are used before the files are read again, ms. */
const FRESH_MS = 1000;

/**
 * Finds clients by their API key. Keys in files can change while the server runs.
 *
 * A key is valid while its owner lists it. The owner is the client that has the key in `key_env`, or else the first whose
 * file had it. A copy in another client's file never changes the owner, so it neither takes the key over nor keeps it
 * valid after its owner has revoked it. A key that appears in several files at once has no owner until one is left.
 *
 * A client whose file has no keys stays their owner, so that restoring the file restores its access. A key moves to
 * another client only when it leaves a file that keeps other keys.
 */
export class ApiKeys {
  private readAt = -Infinity;
  private reading: Promise<void> | undefined;
  /** By the hash of the key, so that no comparison depends on how much of a key is right. */
  private owners: ReadonlyMap<string, Account> = new Map();
  /** The clients that listed each key at the last read. */
  private listers: ReadonlyMap<string, readonly Account[]> = new Map();

  private constructor(
    private readonly accounts: readonly Account[],
    private readonly log: (text: string) => void,
  ) {}

  /**
   * @param log receives each problem of a key file once, and its end. Such a problem never prevents the start
   * @throws ValidationError when the key in a variable is missing, too short or that of two clients, or a client names an
   * unknown queue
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

  /** @param authorization the header of a request */
  async clientOf(authorization = ''): Promise<Client | undefined> {
    const [, key = ''] = /^Bearer +(\S+)$/i.exec(authorization) ?? [];
    const hash = sha256(key);
    if (performance.now() - this.readAt > FRESH_MS) this.reading ??= this.readFiles();
    // A valid key waits only for its own file, so that a slow file delays no other client.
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
  // A secret that was created from a file often ends with a line break, which no header can contain.
  const key = env[variable]?.trim();
  if (key === undefined) {
    // It may be the key itself, which must not be shown.
    const shown = /^[A-Z][A-Z\d_]*$/.test(variable) ? ` (${variable})` : '';
    const problem = `refers to an environment variable that is not set${shown}`;
    const hint = 'Enter the name of the variable that contains the key.';
    throw new ValidationError(field, problem, hint);
  }
  if (key.length >= MIN_KEY_LENGTH) return key;
  throw new ValidationError(variable, `has fewer than ${MIN_KEY_LENGTH} characters`, CREATE_KEY);
}

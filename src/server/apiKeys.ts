import { readTextFile } from '../messages/body';
import { messageOf, ValidationError } from '../core/errors';
import { sha256 } from '../core/json';
import { type IntakeSettings, keyPrefix } from './intake';

export interface Client {
  readonly name: string;
  readonly queues: readonly string[];
  /** The tenant of all its tasks, if the intake file fixes one. */
  readonly tenant?: string | undefined;
}

type Environment = Readonly<Record<string, string | undefined>>;

const MIN_KEY_LENGTH = 16;
/** How long keys from files count before they are read again, ms. */
const FRESH_MS = 1000;

/** Finds clients by their API key. Keys in files can change while the server runs. */
export class ApiKeys {
  private readAt = performance.now();
  private reading: Promise<void> | undefined;

  private constructor(
    private readonly settings: IntakeSettings,
    private readonly env: Environment,
    private readonly log: (text: string) => void,
    /** By the hash of the key, so that no comparison depends on how much of a key is right. */
    private clients: ReadonlyMap<string, Client>,
  ) {}

  /**
   * @param log receives why changed files cannot be used; the earlier keys stay
   * @throws ValidationError when a key is missing, too short or that of two clients, or a client names an unknown queue
   */
  static async read(
    settings: IntakeSettings,
    env: Environment,
    log: (text: string) => void,
  ): Promise<ApiKeys> {
    return new ApiKeys(settings, env, log, await readClients(settings, env));
  }

  /** @param authorization the header of a request */
  async clientOf(authorization = ''): Promise<Client | undefined> {
    if (performance.now() - this.readAt > FRESH_MS) await (this.reading ??= this.readAgain());
    const [, key = ''] = /^Bearer +(\S+)$/i.exec(authorization) ?? [];
    return this.clients.get(sha256(key));
  }

  private async readAgain(): Promise<void> {
    try {
      this.clients = await readClients(this.settings, this.env);
    } catch (error) {
      this.log(`The API keys stay as they were. ${messageOf(error)}`);
    }
    this.readAt = performance.now();
    this.reading = undefined;
  }
}

async function readClients(
  { clients, queues }: IntakeSettings,
  env: Environment,
): Promise<ReadonlyMap<string, Client>> {
  const all = Object.keys(queues);
  const found = new Map<string, Client>();
  const names = new Map<string, string>();
  for (const [name, { queues: own = all, tenant, ...sources }] of Object.entries(clients)) {
    const unknown = own.find((queue) => !all.includes(queue));
    if (unknown !== undefined) {
      const hint = 'Add it to queues, or correct the name.';
      throw new ValidationError(
        `clients.${name}.queues`,
        `names an unknown queue: "${unknown}"`,
        hint,
      );
    }
    const same = names.get(keyPrefix(name));
    if (same !== undefined) {
      const problem = `would share its tasks with "${same}"`;
      throw new ValidationError(`clients.${name}`, problem, 'Rename one of them.');
    }
    names.set(keyPrefix(name), name);
    for (const [source, key] of await readKeys(name, sources, env)) {
      if (key.length < MIN_KEY_LENGTH) {
        const hint = 'Create a key with: openssl rand -hex 24';
        throw new ValidationError(source, `has fewer than ${MIN_KEY_LENGTH} characters`, hint);
      }
      const other = found.get(sha256(key));
      if (other && other.name !== name) {
        const problem = `has the API key of "${other.name}", too`;
        throw new ValidationError(source, problem, 'Give each client a key of its own.');
      }
      found.set(sha256(key), { name, queues: own, tenant });
    }
  }
  return found;
}

/** @returns each key with the variable or file that has it */
async function readKeys(
  client: string,
  { key_env: variable, key_file: file }: Omit<IntakeSettings['clients'][string], 'queues'>,
  env: Environment,
): Promise<(readonly [source: string, key: string])[]> {
  if (variable !== undefined && env[variable] === undefined) {
    // It may be the key itself, which must not be shown.
    const shown = /^[A-Z][A-Z\d_]*$/.test(variable) ? ` (${variable})` : '';
    const problem = `names no environment variable that is set${shown}`;
    const hint = 'Write the name of a variable that contains the key.';
    throw new ValidationError(`clients.${client}.key_env`, problem, hint);
  }
  const keys: [string, string][] = variable === undefined ? [] : [[variable, env[variable] ?? '']];
  if (file === undefined) return keys;
  const text = await readTextFile(file, 'key_file');
  const found = text.trim().split(/\s+/);
  return [...keys, ...found.map((key) => [file, key] as const)];
}

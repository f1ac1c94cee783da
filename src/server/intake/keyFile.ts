import { readFile, stat } from 'node:fs/promises';

import { formatError, ValidationError } from '../../base/core/errors';
import { sha256 } from '../../base/core/sha256';
import { sleep } from '../../base/core/timers';
import { decodeFile } from '../../base/messages/body';

export const MIN_KEY_LENGTH = 16;
export const CREATE_KEY = 'Create a key with: openssl rand -hex 24';

const MAX_BYTES = 1024 * 1024;
/** Read timeout in ms. After the timeout, the key file is treated as empty until the read completes. */
const READ_TIMEOUT_MS = 2000;
/**
 * Delay before re-reading a key file that has suddenly become empty, in ms. Editors and shells truncate a file before
 * rewriting it.
 */
const REWRITE_MS = 50;

interface Content {
  /** The SHA-256 hashes of the valid keys. */
  readonly hashes: ReadonlySet<string>;
  /**
   * An error message for the log. It includes neither the file's content nor its path, because an API key may have been
   * entered as the path.
   */
  readonly problem?: string | undefined;
}

/** The `key_file` of an API client. It fails closed: a file that cannot be read has no keys. */
export class KeyFile {
  content: Content = { hashes: new Set() };
  /** Resolves when the current read has ended or timed out. */
  reading: Promise<void> | undefined;

  /** @param field the setting's name, which error messages use in place of the path */
  constructor(
    private readonly path: string,
    readonly field: string,
  ) {}

  /**
   * Reloads the file, and never rejects. Only one read is in flight at a time, because hung reads would exhaust Node's
   * I/O thread pool and block the other key files.
   */
  refresh(): Promise<void> {
    return (this.reading ??= new Promise((resolve) => {
      const timer = setTimeout(() => {
        this.content = this.empty('cannot be read (timeout)');
        resolve();
      }, READ_TIMEOUT_MS);
      void this.readSettled().then((content) => {
        clearTimeout(timer);
        this.content = content;
        this.reading = undefined;
        resolve();
      });
    }));
  }

  private async readSettled(): Promise<Content> {
    const content = await this.read();
    if (content.hashes.size > 0 || this.content.hashes.size === 0) return content;
    await sleep(REWRITE_MS);
    return await this.read();
  }

  private async read(): Promise<Content> {
    try {
      // Accept only regular files: opening a named pipe would block, and reading a device might never finish.
      const stats = await stat(this.path);
      if (!stats.isFile()) return this.empty('is not a regular file');
      if (stats.size > MAX_BYTES) return this.empty('is larger than 1 MiB');
      return this.parse(decodeFile(await readFile(this.path), this.field));
    } catch (error) {
      if (error instanceof ValidationError)
        return { hashes: new Set(), problem: formatError(error) };
      const { code } = error as NodeJS.ErrnoException;
      return this.empty(code === 'ENOENT' ? 'does not exist' : `cannot be read (${code})`);
    }
  }

  private parse(text: string): Content {
    const hashes = new Set<string>();
    let problem: string | undefined;
    for (const [index, line] of text.split('\n').entries()) {
      const [uncommented = ''] = line.split(/(?:^|\s)#/, 1);
      const keys = (uncommented.match(/\S+/g) ?? []).map(unquoted);
      // One invalid word invalidates the whole line, so that writing `// <key>` or `revoked: <key>` also revokes the
      // key.
      const fault = keys.map(faultOf).find(Boolean);
      if (fault) problem ??= `${this.field}: line ${index + 1} is ignored, because ${fault}.`;
      else for (const key of keys) hashes.add(sha256(key));
    }
    return hashes.size > 0 || problem ? { hashes, problem } : this.empty('contains no key');
  }

  private empty(problem: string): Content {
    return { hashes: new Set(), problem: `${this.field} ${problem}.` };
  }
}

const unquoted = (word: string): string => word.replace(/^(["'])(.*)\1$/, '$2');

function faultOf(key: string): string | undefined {
  if (/[\p{Cc}\p{Cf}]/u.test(key)) return 'it has invisible characters. Save the file as UTF-8';
  if (key.length >= MIN_KEY_LENGTH) return undefined;
  return `it has a word of fewer than ${MIN_KEY_LENGTH} characters. Write one key per line, and begin comments with #`;
}

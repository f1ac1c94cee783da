import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { cp, readFile } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { promisify } from 'node:util';

import { copySources, withoutOuterNpm } from '../releases/manualInstall';
import { temporaryFolder } from '../process/temporaryFolder';

const ROOT = resolve(__dirname, '../../..');

export interface Image {
  /** The folder that stands for `/` in the image. */
  readonly root: string;
  /** The image's PATH, with the host's PATH in place of the base image's. */
  readonly path: string;
}

/**
 * Runs the steps of a two-stage Dockerfile on the host, and puts the last stage's files into `root`. To save minutes,
 * the repository's own dependencies replace `npm ci`, and its `dist` is reused.
 */
export async function buildImage(dockerfile: string, root: string): Promise<Image> {
  const text = await readFile(join(ROOT, dockerfile), 'utf8');
  const below = (folder: string, line: string) => line.replace(/(?<=^|[ :])\//g, `${folder}/`);
  const PATH = `${dirname(process.execPath)}:${process.env.PATH ?? ''}`;
  const env = { ...withoutOuterNpm(process.env), PATH, npm_config_prefer_offline: 'true' };
  const stage = await temporaryFolder('stage');
  try {
    const cwd = join(stage.path, 'clone');
    await copySources(cwd);
    await cp(join(ROOT, 'dist'), join(cwd, 'dist'), { recursive: true });
    const ignored = await readFile(join(ROOT, `${dockerfile}.dockerignore`), 'utf8');
    for (const [, kept = ''] of ignored.matchAll(/^!(.+)$/gm)) {
      if (existsSync(join(ROOT, kept)))
        await cp(join(ROOT, kept), join(cwd, kept), { recursive: true });
    }
    for (const [, command = ''] of text.matchAll(/^RUN (?!npm ci )(.+)$/gm)) {
      await promisify(execFile)('sh', ['-euc', below(stage.path, command)], { cwd, env });
    }
    for (const [, from = '', to = ''] of text.matchAll(/^COPY --from=.* (\S+) (\S+)$/gm)) {
      await cp(join(stage.path, from), join(root, to), { recursive: true, verbatimSymlinks: true });
    }
  } finally {
    await stage.remove();
  }
  const [, path = ''] = /^ENV PATH=(.+)$/m.exec(text) ?? [];
  return { root, path: below(root, path).replace('$PATH', PATH) };
}

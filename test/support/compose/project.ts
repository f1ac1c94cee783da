import { execFile } from 'node:child_process';
import { mkdir, mkdtemp, readdir, readFile, writeFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';

import { dockerCompose } from '../process/programs';
import type { Image } from './image';

export const SCRIPT = resolve(__dirname, '../../../compose/add-agent-swarm.sh');

export interface Service {
  readonly image?: string;
  readonly build?: { context: string; dockerfile: string };
  readonly command?: string[];
  readonly environment?: Record<string, string>;
  readonly labels?: Record<string, string>;
  readonly volumes?: { source: string; target: string }[];
  readonly networks?: Record<string, { aliases?: string[] } | null>;
  readonly stop_grace_period?: string;
  readonly ports?: object[];
  readonly depends_on?: Record<string, { condition: string; required: boolean }>;
}

/** A user's Compose project, with the mock Docker client of docker.mjs. */
export interface ComposeProject {
  readonly folder: string;
  /** The parent folder of the named volumes. */
  readonly volumes: string;
  /** Runs a command in the project's folder, and returns its standard output. */
  run(command: string, ...args: string[]): Promise<string>;
  /** Runs add-agent-swarm.sh with these variables, and returns its standard error. */
  warnings(variables?: Record<string, string>, ...args: string[]): Promise<string>;
  read(file: string): Promise<string>;
  /** Returns the text of every file in the project's folder, which must have no subfolders. */
  files(): Promise<Record<string, string>>;
  /** Returns the services as Docker Compose resolves them. */
  services(...options: string[]): Promise<Record<string, Service>>;
  /** Runs the installer, as `docker compose up` does before it starts n8n. */
  install(): Promise<string>;
  /** Returns the arguments of every Docker command so far, one command per line. */
  calls(): Promise<string>;
}

export const exampleProject = (name: string): Promise<string> =>
  readFile(join(__dirname, 'projects', `${name}.yaml`), 'utf8');

/** Creates a project named `shop` with these files, in a new folder below `parent`. */
export async function newProject(
  parent: string,
  image: Image,
  files: Record<string, string>,
): Promise<ComposeProject> {
  const home = await mkdtemp(join(parent, 'user '));
  const folder = join(home, 'shop');
  await mkdir(folder);
  for (const [name, text] of Object.entries(files)) await writeFile(join(folder, name), text);
  const docker = `#!/bin/sh\nexec node "${join(__dirname, 'docker.mjs')}" "$@"\n`;
  await writeFile(join(home, 'docker'), docker, { mode: 0o755 });
  const env = {
    HOME: home,
    PATH: `${home}:${image.path}`,
    REAL_COMPOSE: dockerCompose(),
    IMAGE_ROOT: image.root,
    VOLUMES: join(home, 'volumes'),
    CALLS: join(home, 'calls'),
  };
  const run = async (command: string, ...args: string[]) =>
    (await promisify(execFile)(command, args, { cwd: folder, env })).stdout;
  const read = (file: string) => readFile(join(folder, file), 'utf8');
  return {
    folder,
    volumes: env.VOLUMES,
    run,
    async warnings(variables, ...args) {
      const options = { cwd: folder, env: { ...env, ...variables } };
      return (await promisify(execFile)('sh', [SCRIPT, ...args], options)).stderr;
    },
    read,
    async files() {
      const entries = (await readdir(folder)).map(
        async (name) => [name, await read(name)] as const,
      );
      return Object.fromEntries(await Promise.all(entries));
    },
    async services(...options) {
      const selection = options.length > 0 ? options : ['--profile=*'];
      const json = await run(dockerCompose(), ...selection, 'config', '--format', 'json');
      return (JSON.parse(json) as { services: Record<string, Service> }).services;
    },
    install: () => run('docker', 'compose', 'run', 'agent-swarm-install'),
    calls: () => readFile(env.CALLS, 'utf8'),
  };
}

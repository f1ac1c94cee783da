/**
 * Prints compose.agent-swarm.yaml for the project whose resolved configuration is on standard input.
 * add-agent-swarm.sh runs it in the image, so the host needs no Node.js. The output has several files, each after a
 * line `--- <name>`: see `filesFor`.
 */
import { readFileSync } from 'node:fs';
import { join, relative } from 'node:path/posix';
import { json } from 'node:stream/consumers';
import { parseArgs } from 'node:util';
import { Document, parseDocument } from 'yaml';
import { checksumOf, PACKAGE_FOLDER } from './packageFiles.mjs';
import { contains, isShared, n8nServices, ProjectError } from './project.mjs';

/**
 * @import { N8nService, Project, Service } from './project.mjs'
 *
 * @typedef {object} Options
 * @property {string} image the released image, or empty to build from `clone`
 * @property {string} clone
 * @property {string} folder the project's folder on the host
 * @property {string} services the value of AGENT_SWARM_N8N_SERVICES
 * @property {string} secrets the path of the passwords' file on the host, or empty if they are in .env
 * @property {'yes' | 'no'} rabbitmq
 */

const INSTALLER = 'agent-swarm-install';
const DASHBOARD = 'agent-swarm';
const VALKEY = 'agent-swarm-valkey';
const RABBITMQ = 'agent-swarm-rabbitmq';
const SERVERS_FILE = 'compose.agent-swarm.servers.yaml';
const CALLBACK_VARIABLES = ['URLS', 'SECRET', 'CLIENTS'].map(
  (name) => `AGENT_SWARM_CALLBACK_${name}`,
);

/**
 * Makes a path inside the project relative, so that the project can be moved.
 *
 * @type {(path: string, options: Options) => string}
 */
const portable = (path, { folder }) =>
  contains(folder, path) ? `./${relative(folder, path)}` : path;

/** @type {(options: Options) => Document} */
function readTemplate(options) {
  const file = parseDocument(readFileSync(join(import.meta.dirname, 'template.yaml'), 'utf8'));
  file.commentBefore =
    ' Written by add-agent-swarm.sh, which overwrites any edits. Run it again after you change the n8n services.';
  for (const name of [INSTALLER, DASHBOARD]) {
    const service = file.getIn(['services', name]);
    const context = portable(options.clone, options);
    // A build has no image name, so Compose never looks for it in a registry, and `docker compose pull` skips it.
    if (options.image) service.set('image', options.image);
    else service.set('build', { context, dockerfile: 'compose/Dockerfile' });
  }
  if (options.rabbitmq === 'no') {
    for (const section of ['services', 'volumes']) file.deleteIn([section, RABBITMQ]);
    for (const name of ['RABBITMQ_URL', 'RABBITMQ_MANAGEMENT_URL']) {
      file.deleteIn(['services', DASHBOARD, 'environment', name]);
    }
  }
  return file;
}

/** @type {(file: Document, project: Project) => void} */
function rejectCollisions(file, project) {
  for (const section of ['services', 'volumes']) {
    const taken = Object.keys(project[section] ?? {}).find((name) => file.hasIn([section, name]));
    if (taken) {
      throw new ProjectError(`The project already has "${taken}" under "${section}". Rename it.`);
    }
  }
}

/**
 * Gives the installer n8n's own volumes. The package then stays even if n8n is started without the override. Mounting
 * the package into n8n would not do: Docker creates its parent folders as root, and n8n could install no other package.
 *
 * @type {(file: Document, services: N8nService[], options: Options) => void}
 */
function mountNodesFolders(file, services, options) {
  const mounts = new Map();
  for (const { name, owner, nodesFolder, mount: existing } of services) {
    const added = { type: 'volume', source: `agent-swarm-nodes-${name}`, target: nodesFolder };
    if (!existing) {
      file.setIn(['volumes', added.source], {});
      file.setIn(['services', name, 'volumes'], [added]);
    }
    const { target, ...mount } = existing ?? added;
    // With SELinux, the option `Z` would reserve the folder for the installer and lock a running n8n out.
    delete mount.bind?.selinux;
    const inside = relative(target, nodesFolder);
    const key = JSON.stringify([mount, inside]);
    if (mounts.has(key)) continue;
    mounts.set(key, { ...mount, source: portable(mount.source, options), target: `/n8n/${name}` });
    file.addIn(['services', INSTALLER, 'entrypoint'], `${owner}:${join('/n8n', name, inside)}`);
  }
  file.setIn(['services', INSTALLER, 'volumes'], [...mounts.values()]);
}

/**
 * Adds the servers to n8n's networks. Adding a network to n8n instead could make a reverse proxy choose an address of
 * n8n that it cannot reach.
 *
 * @type {(file: Document, project: Project, services: N8nService[], servers: string[]) => void}
 */
function connectServers(file, project, services, servers) {
  const networks = services.map(({ network }) => network);
  // On a shared network, the service names could also resolve to the servers of another project.
  const prefix = networks.some((name) => isShared(project, name)) ? `${project.name}-` : '';
  // add-agent-swarm.sh reads this line to print the URLs for the credential.
  if (prefix) file.set('x-agent-swarm-host-prefix', prefix);
  for (const server of servers) {
    for (const network of ['agent-swarm', ...networks]) {
      const settings = prefix ? { aliases: [prefix + server] } : {};
      file.setIn(['services', server, 'networks', network], settings);
    }
  }
}

/**
 * Passes the callback settings on from .env, except those that the service sets itself, which they would replace.
 *
 * @type {(service: Service) => Record<string, string>}
 */
function callbackSettings({ environment = {} }) {
  const unset = CALLBACK_VARIABLES.filter(
    (name) => !(name in environment || `${name}_FILE` in environment),
  );
  return Object.fromEntries(unset.map((name) => [name, `\${${name}:-}`]));
}

/** The seconds in each unit of a duration as Compose prints it, such as `1h0m30s`. Smaller units are ignored. */
const SECONDS = { h: 3600, m: 60, s: 1 };

/**
 * Gives n8n ten seconds more to stop than its own shutdown timeout, unless the service has more. Docker's default of ten
 * seconds would kill n8n while the trigger waits for running executions, and their writes in flight would be repeated.
 *
 * @type {(service: Service) => {stop_grace_period?: string}}
 */
function timeToStop({ environment = {}, stop_grace_period: own = '' }) {
  // A worker still prefers the deprecated QUEUE_WORKER_TIMEOUT. n8n's default is 30 seconds.
  const { N8N_GRACEFUL_SHUTDOWN_TIMEOUT: timeout, QUEUE_WORKER_TIMEOUT: ofWorker } = environment;
  const needed = Math.max(Number(timeout) || 30, Number(ofWorker) || 0) + 10;
  const seconds = [...own.matchAll(/([\d.]+)([a-zµ]+)/g)].reduce(
    (sum, [, count, unit]) => sum + Number(count) * (SECONDS[unit] ?? 0),
    0,
  );
  return seconds >= needed ? {} : { stop_grace_period: `${needed}s` };
}

/**
 * Dependencies that only set the start order. Compose warns if such a service has failed or been pruned, and goes on.
 *
 * @type {(names: string[]) => Record<string, object>}
 */
const startAfter = (names) =>
  Object.fromEntries(
    names.map((name) => [name, { condition: 'service_started', required: false }]),
  );

/** @type {(project: Project, services: N8nService[], options: Options) => Document} */
function overrideFor(project, services, options) {
  const file = readTemplate(options);
  rejectCollisions(file, project);
  const servers = [VALKEY, RABBITMQ].filter((name) => file.hasIn(['services', name]));
  const checksum = checksumOf(PACKAGE_FOLDER);
  for (const { name } of services) {
    const additions = {
      environment: {
        N8N_UNVERIFIED_PACKAGES_ENABLED: 'true',
        ...callbackSettings(project.services[name]),
      },
      ...timeToStop(project.services[name]),
      // A changed label makes Compose replace the container, so that n8n loads an updated package.
      labels: { 'agent-swarm.checksum': checksum },
      depends_on: {
        [INSTALLER]: {
          condition: 'service_completed_successfully',
          restart: true,
          required: false,
        },
        // n8n does not wait until the servers are healthy, because its other workflows must run even if they never are.
        ...startAfter(servers),
      },
    };
    file.setIn(['services', name], file.createNode(additions));
  }
  mountNodesFolders(file, services, options);
  connectServers(file, project, services, servers);
  const editorUrl = services.find((one) => one.editorUrl)?.editorUrl ?? 'http://localhost:5678';
  file.addIn(['services', DASHBOARD, 'command'], `--n8n=\${AGENT_SWARM_N8N_URL:-${editorUrl}}`);
  // Compose starts no further service once one fails to start, as the dashboard does if its port is taken.
  const earlier = [...servers, ...services.map(({ name }) => name)];
  file.setIn(['services', DASHBOARD, 'depends_on'], startAfter(earlier));
  return file;
}

/**
 * Moves the services that use passwords to a file that `file` includes, and returns it. Only an included file can take
 * its variables from another file than .env.
 *
 * @type {(file: Document, options: Options) => Document}
 */
function extractServers(file, options) {
  const servers = new Document({});
  servers.commentBefore = file.commentBefore;
  for (const path of [DASHBOARD, VALKEY, RABBITMQ].map((name) => ['services', name])) {
    if (file.hasIn(path)) servers.setIn(path, file.getIn(path));
    file.deleteIn(path);
  }
  const secrets = relative(options.folder, options.secrets);
  file.set('include', [
    { path: join(secrets, '..', SERVERS_FILE), env_file: secrets, project_directory: '.' },
  ]);
  return servers;
}

/** @type {(project: Project, options: Options) => Record<string, string>} */
function filesFor(project, options) {
  const services = n8nServices(project, options.services.split(/[\s,]+/).filter(Boolean));
  const file = overrideFor(project, services, options);
  console.error(`n8n services: ${services.map(({ name }) => name).join(', ')}`);
  const format = { lineWidth: 0 };
  const files = {
    'n8n-images': [...new Set(services.map(({ image }) => `${image}\n`))].join(''),
    // The script builds from this version, because the included files are not in the project yet.
    'complete.yaml': file.toString(format),
  };
  if (options.secrets) files[SERVERS_FILE] = extractServers(file, options).toString(format);
  return { ...files, 'compose.agent-swarm.yaml': file.toString(format) };
}

const OPTIONS = ['image', 'clone', 'folder', 'services', 'rabbitmq', 'secrets'];
const { values } = parseArgs({
  options: Object.fromEntries(OPTIONS.map((name) => [name, { type: 'string', default: '' }])),
});
try {
  const files = filesFor(await json(process.stdin), values);
  for (const [name, text] of Object.entries(files)) process.stdout.write(`--- ${name}\n${text}`);
} catch (error) {
  if (!(error instanceof ProjectError)) throw error;
  console.error(error.message);
  process.exitCode = 1;
}

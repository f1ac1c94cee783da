/** Finds the n8n services of a Compose project, and where each loads its community packages from. */
import { join } from 'node:path/posix';

/**
 * @typedef {{type: string, source?: string, target: string, read_only?: boolean}} Mount
 *
 * @typedef {object} Service
 * @property {string} [image]
 * @property {object} [build]
 * @property {string[] | null} [command]
 * @property {string} [user]
 * @property {Record<string, string | null>} [environment]
 * @property {Mount[]} [volumes]
 * @property {string[]} [volumes_from]
 * @property {Record<string, object | null>} [networks]
 * @property {string} [network_mode]
 * @property {string} [stop_grace_period]
 *
 * @typedef {object} Project The output of `docker compose config --format json`.
 * @property {string} name
 * @property {Record<string, Service>} services
 * @property {Record<string, {name: string}>} [networks]
 * @property {Record<string, object>} [volumes]
 *
 * @typedef {object} N8nService
 * @property {string} name
 * @property {string} image
 * @property {string} owner n8n's user, as `uid:gid`
 * @property {string} nodesFolder
 * @property {Mount} [mount] the mount that contains `nodesFolder`
 * @property {string} network a network on which the service can reach the servers
 * @property {string} [editorUrl]
 */

/** A project that Agent Swarm cannot be added to. The message includes the remedy. */
export class ProjectError extends Error {}

/** Values with which n8n does not load the package. */
const BLOCKING_SETTINGS = {
  N8N_COMMUNITY_PACKAGES_ENABLED: /^(false|0)$/i,
  N8N_UNVERIFIED_PACKAGES_ENABLED: /^(false|0)$/i,
  N8N_COMMUNITY_PACKAGES_PREVENT_LOADING: /^(true|1)$/i,
};

/** The users and groups of n8n's image. */
const IDS = { root: '0', node: '1000' };

/**
 * @param {Project} project
 * @param {string[]} listed the names in AGENT_SWARM_N8N_SERVICES, which replace the detection
 * @returns {N8nService[]}
 */
export function n8nServices(project, listed) {
  const names = listed.length > 0 ? listed : detect(project);
  const unknown = names.find((name) => !Object.hasOwn(project.services, name));
  if (names.length === 0 || unknown) {
    throw new ProjectError(
      `Found no ${unknown ? `service "${unknown}"` : 'n8n service'}. In .env, set AGENT_SWARM_N8N_SERVICES to those ` +
        `of these services that run n8n: ${Object.keys(project.services).join(',')}`,
    );
  }
  return names.map((name) => describe(project, name));
}

/**
 * Variables and volumes do not identify n8n: `env_file` passes its variables to other services, and backup services
 * mount its volume.
 *
 * @type {(project: Project) => string[]}
 */
function detect({ services }) {
  const entries = Object.entries(services);
  const imageOf = ({ image, build }) => image ?? JSON.stringify(build);
  const runsN8n = ([name, { image = '', command, environment }]) =>
    name === 'n8n' ||
    /(^|\/)n8n([:@]|$)/.test(image) ||
    (environment?.EXECUTIONS_MODE === 'queue' &&
      /(^|\bn8n )(worker|webhook)\b/.test(command?.join(' ') ?? ''));
  const images = entries.filter(runsN8n).map(([, service]) => imageOf(service));
  return entries.filter(([, service]) => images.includes(imageOf(service))).map(([name]) => name);
}

/** @type {(project: Project, name: string) => N8nService} */
function describe(project, name) {
  const service = project.services[name];
  const env = service.environment ?? {};
  const [uid, gid = uid] = (service.user ?? 'node').split(':').map((id) => IDS[id] ?? id);
  const home = env.N8N_USER_FOLDER || env.HOME || (uid === '0' ? '/root' : '/home/node');
  const nodesFolder = join(home, '.n8n/nodes');
  const networks = Object.keys(service.networks ?? {});
  const n8n = {
    name,
    image: service.image ?? `${project.name}-${name}`,
    owner: `${uid}:${gid}`,
    nodesFolder,
    mount: (service.volumes ?? [])
      .filter(({ target }) => contains(target, nodesFolder))
      .sort((one, other) => other.target.length - one.target.length)[0],
    network: networks.find((network) => !isShared(project, network)) ?? networks[0],
    editorUrl: env.N8N_EDITOR_BASE_URL || env.N8N_WEBHOOK_URL || env.WEBHOOK_URL,
  };
  const problem = settingsProblem(service, n8n) ?? storageProblem(service, n8n);
  if (problem) throw new ProjectError(`The service "${name}" ${problem}`);
  return n8n;
}

/** @type {(folder: string, path: string) => boolean} */
export const contains = (folder, path) => join(path, '/').startsWith(join(folder, '/'));

/**
 * Whether other projects may use the network too, because it is external or has a fixed name.
 *
 * @type {(project: Project, network: string) => boolean}
 */
export const isShared = ({ name, networks }, network) =>
  networks[network].name !== `${name}_${network}`;

/** @type {(service: Service, n8n: N8nService) => string | undefined} */
function settingsProblem({ environment = {}, network_mode: mode, user }, { owner }) {
  for (const [name, blocking] of Object.entries(BLOCKING_SETTINGS)) {
    if (blocking.test(environment[name] ?? '')) {
      return `sets ${name}=${environment[name]}, which forbids this community package. Remove the variable.`;
    }
  }
  if (mode) {
    return `has "network_mode: ${mode}", so it could not reach the servers. Use a Compose network instead.`;
  }
  return /^\d+:\d+$/.test(owner)
    ? undefined
    : `has "user: ${user}". Use numbers instead, such as 1000:1000.`;
}

/** @type {(service: Service, n8n: N8nService) => string | undefined} */
function storageProblem(service, { mount, nodesFolder }) {
  const { environment: env = {}, volumes = [] } = service;
  const dataFolder = join(nodesFolder, '..');
  const packageFolder = join(nodesFolder, 'node_modules/n8n-nodes-agent-swarm');
  const hiding = volumes.find(
    ({ target }) => contains(target, packageFolder) && !contains(target, nodesFolder),
  );
  if (hiding) {
    return `mounts ${hiding.target}, which would hide the package. Mount ${nodesFolder} instead.`;
  }
  if (mount && (!mount.source || mount.read_only)) {
    return `has an anonymous, temporary or read-only mount at ${mount.target}. Use a writable named volume or folder.`;
  }
  if (volumes.some(({ target }) => contains(target, dataFolder))) return undefined;
  if (service.volumes_from) return 'uses "volumes_from". List its volumes under "volumes" instead.';
  const hasKey = env.N8N_ENCRYPTION_KEY || env.N8N_ENCRYPTION_KEY_FILE;
  if (env.DB_TYPE !== 'postgresdb' || !hasKey) {
    return (
      `has no volume at ${dataFolder}, so replacing its container would delete n8n's database or encryption key. ` +
      'Copy that folder out with "docker compose cp" and mount the copy. If n8n uses another folder, set N8N_USER_FOLDER.'
    );
  }
  // The override adds a volume for the nodes folder. If the image lacks its parent, Docker creates that folder as root.
  return mount || ['/home/node/.n8n', '/root/.n8n'].includes(dataFolder)
    ? undefined
    : `has no volume at ${dataFolder} for the package. Add one.`;
}

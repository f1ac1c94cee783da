import { readFileSync } from 'node:fs';

const INSTALL = { dnf: 'sudo dnf install -y', brew: 'brew install' };

/**
 * The command that installs Docker. Setup suggests it when a server is missing on Debian or Ubuntu. Installing the
 * server's own package would not help: setup unpacks that package itself, unless it is too old.
 */
const DOCKER =
  'sudo apt-get install -y docker.io && sudo usermod -aG docker $USER && newgrp docker';

/** The fields of /etc/os-release. */
export function osRelease() {
  try {
    const lines = readFileSync('/etc/os-release', 'utf8').matchAll(/^(\w+)=(["']?)(.*)\2$/gm);
    return Object.fromEntries([...lines].map(([, name, , value]) => [name, value]));
  } catch {
    return {};
  }
}

/** Returns this system's package manager (`apt`, `dnf` or `brew`), or undefined if it is not recognised. */
export function packageManager(platform = process.platform, release = osRelease()) {
  if (platform === 'darwin') return 'brew';
  if (release.ID === 'fedora') return 'dnf';
  return /\b(debian|ubuntu)\b/.test(`${release.ID} ${release.ID_LIKE}`) ? 'apt' : undefined;
}

/**
 * Returns the shell command that installs these programs, or undefined if none is known.
 *
 * @param docker whether the programs may run in Docker instead
 */
export function installLine(programs, manager, docker) {
  if (programs.length === 0) return undefined;
  if (manager === 'apt') return docker ? DOCKER : undefined;
  const packages = programs.map((program) => program.packages[manager]);
  return packages.every(Boolean) ? `${INSTALL[manager]} ${packages.join(' ')}` : undefined;
}

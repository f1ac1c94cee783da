/** The Node that runs n8n in tests. The oldest supported n8n accepts no newer major version. */
const N8N_NODE = '24.16.0';
/** The Node version that the set-up suggests if the user's version is too old to build and test the package. */
export const TOOLS_NODE = '26.15.1';
const PLATFORMS = ['linux-x64', 'linux-arm64', 'darwin-x64', 'darwin-arm64'];

/**
 * Describes an official Node build for this platform, or returns undefined if there is none. `name` is the archive's
 * top-level folder. This file must parse on old Node versions; see start.mjs.
 */
export function nodeRelease(version = N8N_NODE) {
  const { platform, arch } = process;
  if (!PLATFORMS.includes(`${platform}-${arch}`)) return undefined;
  const name = `node-v${version}-${platform}-${arch}`;
  return { version, name, url: `https://nodejs.org/dist/v${version}/${name}.tar.gz` };
}

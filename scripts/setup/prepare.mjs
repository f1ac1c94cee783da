import { dependencies, isOutdated } from './dependencies.mjs';
import { n8nHost, n8nNotice } from './n8nHost.mjs';
import { findNode24, node24 } from './node24.mjs';
import { nodeRelease } from './nodeRelease.mjs';
import { repository } from './places.mjs';
import { programs, programsNotice } from './programs.mjs';
import { say } from './say.mjs';
import { imageNotices, images } from './servers.mjs';
import { planFor } from './stages.mjs';

const programsIn = (sources) =>
  Object.keys(sources).filter((name) => sources[name].kind === 'local');

/** Prints what the stages will install and its size, before the installation begins. `more` contains further lines. */
export async function announce(stages, more = []) {
  const { node, n8n, sources } = await planFor(stages);
  const notices = [
    isOutdated(repository) && 'npm packages of this repository: 500 MB',
    node && !findNode24() && `Node ${nodeRelease().version}: 200 MB`,
    n8n && n8nNotice(),
    ...imageNotices(sources),
    programsNotice(programsIn(sources)),
    ...more,
  ].filter(Boolean);
  if (notices.length === 0) return;
  say('The following will be installed:');
  for (const notice of notices) say(`  ${notice}`);
}

/** Installs what the stages need. Returns the environment variables by which later programs find it. */
export async function prepare(stages) {
  await dependencies(repository);
  const { node, n8n, sources } = await planFor([stages].flat());
  const found = { ...(await images(sources)), ...(await programs(programsIn(sources))) };
  const node24Here = node ? await node24() : undefined;
  if (node24Here) found.AGENT_SWARM_NODE = node24Here.bin;
  if (n8n) found.AGENT_SWARM_N8N = await n8nHost(node24Here);
  return found;
}

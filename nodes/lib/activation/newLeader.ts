import { n8nVersion } from '../n8nInternals/access/environment';
import {
  isLeader,
  restoreFailedTriggers,
  usesPublicationService,
} from '../n8nInternals/instance/publication';

const CHECK_MS = 2000;

/** An update of the package in a running n8n replaces the timer in this global slot. */
const SLOT = Symbol.for('n8n-nodes-agent-swarm.leaderCheck');
const slots = globalThis as { [SLOT]?: NodeJS.Timeout };

/**
 * Gives failed triggers a new start whenever this process becomes n8n's leader: after a restart, or by taking over from
 * another main process. Each trigger then either runs, or reports its failure again.
 *
 * n8n starts only the triggers that were running before, and `FailedStart` ends with its process. Without this function,
 * a trigger would stay failed and unreported. So would all triggers of a workflow that uses the package, once n8n had
 * started without the package.
 *
 * Every n8n process calls this at startup, so it must not import the engine (`src`).
 */
export function restoreTriggersAsLeader(): void {
  if (n8nVersion() === undefined) return;
  let hasRestored = false;
  const check = (): void => {
    if (!usesPublicationService() || !isLeader()) hasRestored = false;
    else if (!hasRestored) {
      hasRestored = true;
      restoreFailedTriggers(({ type }) => type.startsWith('n8n-nodes-agent-swarm.')).catch(() => {
        // n8n's database is unavailable, so the next check tries again.
        hasRestored = false;
      });
    }
  };
  clearInterval(slots[SLOT]);
  slots[SLOT] = setInterval(check, CHECK_MS).unref();
}

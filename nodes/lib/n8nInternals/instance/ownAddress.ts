import { Server } from 'node:net';
import { Server as TlsServer } from 'node:tls';

import { RejectedError } from '../../../../src/internal';
import { type Environment, n8nFlag, n8nNumber, n8nSetting } from '../access/environment';

/* Determines the local URL at which this n8n process accepts requests to resume waiting executions. */

const waitingPath = (env: Environment): string =>
  n8nSetting('N8N_ENDPOINT_WEBHOOK_WAIT', env) ?? 'webhook-waiting';

/**
 * Returns whether the main process serves the route that resumes waiting executions. It may not if n8n runs separate
 * webhook processes.
 */
export const servesWaitingExecutions = (env: Environment): boolean =>
  !n8nFlag('N8N_DISABLE_PRODUCTION_MAIN_PROCESS', env);

interface Listener {
  readonly address: string;
  readonly port: number;
  readonly hasTls: boolean;
}

/**
 * Returns the base URL for resuming waiting executions on this process's own port. The public URL is avoided, because a
 * reverse proxy may require a login or be unreachable from here.
 *
 * @throws RejectedError if n8n listens on a random port that cannot be determined
 */
export function ownUrl(env: Environment): string {
  const path = waitingPath(env);
  const { address, port, hasTls } = runningListener(path) ?? configuredListener(env);
  const ip = ['::', '0.0.0.0', ''].includes(address) ? '127.0.0.1' : address;
  const host = ip.includes(':') ? `[${ip}]` : ip;
  return `${hasTls ? 'https' : 'http'}://${host}:${port}/${path}`;
}

interface ExpressApp {
  readonly router?: {
    readonly stack?: readonly { readonly route?: { readonly path?: unknown } }[];
  };
}

/**
 * Finds the HTTP server in this process that serves `path`. Unlike reading n8n's settings, this also works for a port
 * assigned by the OS.
 */
function runningListener(path: string): Listener | undefined {
  const handles = (process as { _getActiveHandles?(): unknown[] })._getActiveHandles?.() ?? [];
  const hasRoute = ({ router }: ExpressApp) =>
    router?.stack?.some(({ route }) => String(route?.path).startsWith(`/${path}/:`));
  const server = handles
    .filter((handle) => handle instanceof Server)
    .find((one) => (one.listeners('request') as ExpressApp[]).some(hasRoute));
  const bound = server?.address();
  if (!bound || typeof bound === 'string') return undefined;
  return { address: bound.address, port: bound.port, hasTls: server instanceof TlsServer };
}

function configuredListener(env: Environment): Listener {
  const port = n8nNumber('N8N_PORT', env) ?? 5678;
  if (port === 0) {
    throw new RejectedError(
      'not_found',
      'n8n listens on a random port, which could not be determined',
      'Set N8N_PORT to a fixed port.',
    );
  }
  return {
    address: n8nSetting('N8N_LISTEN_ADDRESS', env) ?? '::',
    port,
    hasTls:
      n8nSetting('N8N_PROTOCOL', env) === 'https' &&
      Boolean(n8nSetting('N8N_SSL_KEY', env) && n8nSetting('N8N_SSL_CERT', env)),
  };
}

import { once } from 'node:events';
import {
  isMainThread,
  MessageChannel,
  type MessagePort,
  parentPort,
  Worker,
  workerData,
} from 'node:worker_threads';

import { messageOf } from '../../base/core/errors';
import type { BrokerSettings, RedisSettings } from '../../base/domain/settings';
import { Intake } from './intake';
import type { IntakeSettings } from './intakeSettings';
import {
  type IntakeResponse,
  respondToTasks,
  type IntakeRequest,
  unavailable,
} from './taskRequests';

interface ThreadSettings {
  readonly queues: IntakeSettings['queues'];
  readonly broker: BrokerSettings;
  readonly redis: RedisSettings;
}

interface ThreadRequest {
  /** The request to process, or undefined to make the worker thread close its connections. */
  readonly request: IntakeRequest | undefined;
  /** The port to which the worker thread posts its response. */
  readonly port: MessagePort;
}

/**
 * Processes large requests in a worker thread with its own connections, so that the main thread stays responsive. The
 * thread starts on the first large request.
 */
export class LargeRequests {
  private thread: Worker | undefined;

  /** @param log receives the error if the worker thread crashes. The next large request starts a new thread. */
  constructor(
    private readonly settings: ThreadSettings,
    private readonly log: (text: string) => void,
  ) {}

  async respond(request: IntakeRequest): Promise<IntakeResponse> {
    this.thread ??= this.start();
    return (await sendToThread(this.thread, request)) ?? unavailable('internal_error');
  }

  async close(): Promise<void> {
    if (this.thread) await sendToThread(this.thread, undefined);
    await this.thread?.terminate();
  }

  private start(): Worker {
    const thread = new Worker(__filename, { workerData: this.settings });
    thread.on('error', (error) => this.log(messageOf(error)));
    thread.once('exit', () => (this.thread = undefined));
    return thread;
  }
}

/** @returns the response, or undefined if the worker thread exits before responding */
async function sendToThread(
  thread: Worker,
  request: IntakeRequest | undefined,
): Promise<IntakeResponse | undefined> {
  const { port1, port2 } = new MessageChannel();
  const responded = once(port1, 'message') as Promise<[IntakeResponse | undefined]>;
  const ended = once(port1, 'close').then(() => [undefined] as const);
  // Transfer the body instead of copying it, because the bodies in flight can total hundreds of megabytes.
  const moved = request ? [port2, request.body] : [port2];
  thread.postMessage({ request, port: port2 } satisfies ThreadRequest, moved);
  const [response] = await Promise.race([responded, ended]);
  port1.close();
  return response;
}

function runThread({ queues, broker, redis }: ThreadSettings): void {
  const opening = Intake.open(queues, broker, redis);
  const respond = async ({ request, port }: ThreadRequest) => {
    const intake = await opening;
    port.postMessage(request ? await respondToTasks(intake, request) : await intake.close());
  };
  parentPort?.on('message', (message: ThreadRequest) => void respond(message));
}

if (!isMainThread) runThread(workerData as ThreadSettings);

import { isDeepStrictEqual } from 'node:util';

import type { ITriggerFunctions } from 'n8n-workflow';

import { formatError, type Servers, Sweeper } from '../../../src/internal';
import { behaviourOf } from '../forms/versions';
import { readServers } from './servers';
import { StartReport, STARTS_AUTOMATICALLY } from './startReport';

interface Closable {
  close(): Promise<void>;
}

/** How a trigger that connects in the background reports its progress. */
export interface StartEvents {
  unavailable(reason: string): void;
  ready(): void;
}

/**
 * Connects a trigger to RabbitMQ and Redis and starts it.
 *
 * @param servers reads the credential lazily, because the monitor trigger must be able to start even if its credential
 *   cannot be read
 */
export type OpenTrigger = (
  servers: () => Promise<Servers>,
  connect: 'fail_fast' | 'retry_forever',
  events: StartEvents,
) => Promise<Closable>;

/**
 * How long connection failures go unreported after the trigger starts. A brief delay is normal when n8n, RabbitMQ and
 * Redis start together.
 */
const GRACE_MS = 10_000;
const CHECK_MS = 3000;

const LEGACY_HINT =
  'The trigger keeps trying. After changing a host or virtual host, unpublish the workflow and publish it again.';

/**
 * Wraps a trigger that may still be connecting, although n8n already considers it active. Until the trigger is first
 * ready, this class reports connection failures. If the node `recoversFromFailedStart`, it also picks up credential
 * changes during that time. It ignores later changes, because switching hosts would leave the trigger's tasks behind on
 * the old host.
 */
export class BackgroundStart implements StartEvents {
  /** The servers that the trigger connects to. */
  servers: Servers | undefined;
  private readonly startedAt = performance.now();
  private isStarting = true;
  private trigger: Closable | undefined;
  private report: StartReport | undefined;
  private checks: Sweeper | undefined;
  private checking: Promise<void> | undefined;

  constructor(
    private readonly context: ITriggerFunctions,
    private readonly queue: string | undefined,
    private readonly open: OpenTrigger,
  ) {}

  async start(connect: 'fail_fast' | 'retry_forever'): Promise<void> {
    // Only `retry_forever` connects in the background. With `fail_fast`, `open` returns a ready trigger or throws.
    this.isStarting = connect === 'retry_forever';
    const servers = async () => (this.servers = await readServers(this.context));
    this.trigger = await this.open(servers, connect, this);
  }

  unavailable(reason: string): void {
    if (!this.isStarting || performance.now() - this.startedAt < GRACE_MS) return;
    const { context, queue } = this;
    const { recoversFromFailedStart } = behaviourOf(context.getNode());
    const hint = recoversFromFailedStart ? STARTS_AUTOMATICALLY : LEGACY_HINT;
    const details = {
      queue,
      vhost: this.servers?.broker?.vhost,
      reason: formatError(reason),
      hint,
    };
    this.report ??= new StartReport(context, details);
    this.report.update(context, details);
    this.report.saveExecution();
    if (!recoversFromFailedStart) return;
    this.checks ??= new Sweeper(CHECK_MS, () => (this.checking = this.followCredential()));
  }

  ready(): void {
    this.stopWatching();
  }

  async close(): Promise<void> {
    this.stopWatching();
    await this.checking?.catch(() => undefined);
    await this.trigger?.close();
  }

  private stopWatching(): void {
    if (!this.isStarting) return;
    this.isStarting = false;
    this.checks?.stop();
    this.report?.end();
  }

  private async followCredential(): Promise<void> {
    const servers = await readServers(this.context);
    if (!this.isStarting || isDeepStrictEqual(servers, this.servers)) return;
    await this.trigger?.close();
    this.trigger = await this.open(() => Promise.resolve(servers), 'retry_forever', this);
    this.servers = servers;
  }
}

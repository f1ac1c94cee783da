import type { Command } from 'commander';

import { metricsText, unusedPrices } from '../operations/monitoring/metrics';
import { collectSnapshot } from '../operations/monitoring/snapshot';
import {
  priceOption,
  type Prices,
  type ServerFlags,
  serverSettings,
  type Terminal,
  withServerFlags,
} from './options';

interface Flags extends ServerFlags {
  readonly price?: Prices;
}

/** Registers `agent-swarm metrics`. */
export function addMetricsCommand(program: Command, terminal: Terminal): void {
  const command = program
    .command('metrics')
    .description(
      'Print queue, task, rate limit, cost and budget metrics in Prometheus text format.',
    )
    .addOption(priceOption());
  withServerFlags(command).action(async (flags: Flags) => {
    const [broker, redis] = serverSettings(flags, terminal.env);
    const snapshot = await collectSnapshot(redis, broker);
    terminal.out(metricsText(snapshot, flags.price));
    const problem = unusedPrices(snapshot, flags.price);
    // An unmatched --price is only a warning: the model may not have been used yet, and the other metrics are still
    // valid.
    if (problem !== undefined) terminal.error(`${problem}\n`);
  });
}

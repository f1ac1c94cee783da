import { fork } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';

import { WITH_TYPESCRIPT } from '../../../support/forked';
import { node24 } from '../../../support/programs';
import { Watchers } from '../../../support/watchers';
import type { KillableStart, Report } from './killableProcessHost';

/** A process with consumers, which runs until it is killed. */
export interface KillableProcess {
  /** Resolves when the consumer takes messages. */
  start(consumer: KillableStart): Promise<void>;
  /** Resolves when a run of this consumer begins. */
  running(id: string): Promise<void>;
  /** SIGKILL. */
  kill(): Promise<void>;
}

export function startKillableProcess(): KillableProcess {
  const child = fork(join(__dirname, 'killableProcessHost.ts'), {
    execPath: node24(),
    execArgv: WITH_TYPESCRIPT,
  });
  const exited = once(child, 'exit');
  const reports: Report[] = [];
  const watchers = new Watchers(() => JSON.stringify(reports));
  child.on('message', (report: Report) => {
    reports.push(report);
    watchers.changed();
  });
  void exited.then(() => watchers.stop());
  const reported = (kind: Report['kind'], id: string) =>
    watchers.until(() => {
      const failure = reports.find((one) => one.id === id && one.kind === 'failed');
      if (failure?.kind === 'failed') throw new Error(failure.error);
      return reports.some((one) => one.id === id && one.kind === kind);
    }, 60_000);
  return {
    async start(consumer) {
      child.send(consumer);
      await reported('ready', consumer.id);
    },
    running: (id) => reported('running', id),
    async kill() {
      child.kill('SIGKILL');
      await exited;
    },
  };
}

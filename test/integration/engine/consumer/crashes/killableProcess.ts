import { fork } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';

import { WITH_TYPESCRIPT } from '../../../../support/process/forked';
import { node24 } from '../../../../support/process/programs';
import { Watchers } from '../../../../support/time/watchers';
import type { KillableStart, Report } from './killableProcessHost';

/** A child process that runs consumers until it is killed. */
export interface KillableProcess {
  /** Starts a consumer in the process and waits until it is ready for messages. */
  start(consumer: KillableStart): Promise<void>;
  /** Resolves once the consumer with this `id` has started a run. */
  running(id: string): Promise<void>;
  /** Sends SIGSTOP. The connections stay open, so RabbitMQ keeps delivering messages that the process never reads. */
  freeze(): void;
  /** Sends SIGKILL and waits for the process to exit. */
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
    });
  return {
    async start(consumer) {
      child.send(consumer);
      await reported('ready', consumer.id);
    },
    running: (id) => reported('running', id),
    freeze: () => void child.kill('SIGSTOP'),
    async kill() {
      child.kill('SIGKILL');
      await exited;
    },
  };
}

/**
 * Returns `startKillableProcess` for processes that end with their test. A process that a failed test left running would
 * take messages from the next test, which reuses the vhost.
 */
export function useKillableProcesses(): () => KillableProcess {
  const started: KillableProcess[] = [];
  afterEach(() => Promise.all(started.splice(0).map((one) => one.kill())));
  return () => {
    const killable = startKillableProcess();
    started.push(killable);
    return killable;
  };
}

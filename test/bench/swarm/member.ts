import { fork, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';

import type { BrokerSettings, RedisSettings } from '../../../src/domain/settings';

/** What a process of the bench is. */
export interface Member {
  /** Also its queue. The joins of masters come back there. */
  readonly role: 'masters' | 'agents';
  readonly broker: BrokerSettings;
  readonly redis: RedisSettings;
  /** Deliveries in hand at once. */
  readonly prefetch: number;
}

/** What a master is asked for, in the data of its task. */
export interface Plan {
  readonly children: number;
  /** Of so many children one fails for good; 0: none. */
  readonly oneFailsOf: number;
  /** Of so many children one is published twice; 0: none. */
  readonly oneTwiceOf: number;
  /** How long a child works, ms. */
  readonly worksMs: number;
}

export type News =
  | { readonly kind: 'ready' }
  | { readonly kind: 'fanned_out'; readonly master: string; readonly group: string }
  /** The side effect of a join's run. `done`: successes in its counts. */
  | { kind: 'joined'; master: string; group: string; done: number }
  /** The join is acked. */
  | { readonly kind: 'settled'; readonly group: string };

/** A process with a consumer, which may be killed and started again. */
export class MemberProcess {
  private child: ChildProcess | undefined;

  constructor(
    private readonly member: Member,
    private readonly onNews: (news: News, from: MemberProcess) => void,
  ) {}

  async start(): Promise<void> {
    const child = fork(join(__dirname, 'memberHost.ts'), [JSON.stringify(this.member)], {
      execArgv: ['--import', 'tsx'],
      // Standard output is the result's alone.
      stdio: ['ignore', 2, 2, 'ipc'],
    });
    this.child = child;
    await new Promise<void>((resolve, reject) => {
      child.on('message', (news: News) => {
        if (news.kind === 'ready') resolve();
        else this.onNews(news, this);
      });
      child.once('exit', (code) => reject(new Error(`${this.member.role} ended (${code})`)));
    });
  }

  async kill(): Promise<void> {
    const { child } = this;
    if (!child || child.exitCode !== null || child.signalCode !== null) return;
    const exited = once(child, 'exit');
    child.kill('SIGKILL');
    await exited;
  }
}

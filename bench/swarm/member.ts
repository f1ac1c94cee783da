import { fork, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';

import type { BrokerSettings, RedisSettings } from '../../src/base/domain/settings';

/** The settings of one consumer process in the `swarm` benchmark. */
export interface Member {
  /** The role is also the name of the queue to consume. `masters` receives both parent tasks and their join tasks. */
  readonly role: 'masters' | 'agents';
  readonly broker: BrokerSettings;
  readonly redis: RedisSettings;
  /** Maximum number of deliveries in flight. */
  readonly prefetch: number;
}

/** The `data` of a parent task, which describes the children to fan out. */
export interface Plan {
  readonly children: number;
  /** One child in this many fails permanently. 0 disables failures. */
  readonly oneFailsOf: number;
  /** One child in this many is published twice. 0 disables duplicates. */
  readonly oneTwiceOf: number;
  /** Duration of each child task, in ms. */
  readonly worksMs: number;
}

export type News =
  | { readonly kind: 'ready' }
  | { readonly kind: 'fanned_out'; readonly master: string; readonly group: string }
  /** A join task has run. `done` is the number of successful children that it reported. */
  | { kind: 'joined'; master: string; group: string; done: number }
  /** The join task's message was acked. */
  | { readonly kind: 'settled'; readonly group: string };

/** A consumer in a child process, which can be killed and restarted. */
export class MemberProcess {
  private child: ChildProcess | undefined;

  constructor(
    private readonly member: Member,
    private readonly onNews: (news: News, from: MemberProcess) => void,
  ) {}

  async start(): Promise<void> {
    const child = fork(join(__dirname, 'memberHost.ts'), [JSON.stringify(this.member)], {
      execArgv: ['--import', 'tsx'],
      // Redirect the child's stdout to stderr, because stdout is reserved for the benchmark result.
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

import type { IExecuteFunctions } from 'n8n-workflow';

import { cancelGroup, messageOf, REPORT_WAIT_MS, retryWhileUnavailable, sleep } from '../../src';
import { requireRedis } from '../AgentSwarm/credentials';
import { type ChainLink, readStatus } from '../internals/callChain';
import { executionDeadline, failBeforeNextNode } from '../internals/execution';
import { nodeError } from '../shared/errors';

/** How often a sub-workflow reads the status of its callers, ms. */
const CHECK_MS = 3000;
/** n8n's timer and its deadline for a workflow timeout differ by less than this, ms. */
const TIMEOUT_TOLERANCE_MS = 1000;
const ENDED = ['canceled', 'crashed', 'error', 'deleted'];

/** n8n gives an execution the status `canceled` if its error has this word. */
const STOPPED = 'The execution was canceled while Run in Parallel was sending or waiting';
/** Without that word: a worker would not report the end. */
const ABANDONED = 'The task or execution that started this swarm was stopped';

/**
 * Cancels the groups of a node whose execution ends while the node sends or waits in place. n8n aborts the signal of the
 * stopped execution only, so a sub-workflow also watches its callers and its workflow timeout.
 */
export class StopGuard {
  private readonly stopped = new AbortController();
  private readonly closed = new AbortController();
  /** For each group whether the next attempt of its task would take it. */
  private readonly groups = new Map<string, boolean>();
  private keepsForRetry = false;

  constructor(
    private readonly context: IExecuteFunctions,
    chain: readonly ChainLink[],
  ) {
    const own = context.getExecutionCancelSignal();
    const canceled = () => {
      const deadline = executionDeadline(context) ?? Infinity;
      this.keepsForRetry = Date.now() >= deadline - TIMEOUT_TOLERANCE_MS;
      this.end(STOPPED);
    };
    if (own?.aborted) canceled();
    own?.addEventListener('abort', canceled, { signal: this.closed.signal });
    if (chain.some(({ status }) => status === 'canceled')) this.end(ABANDONED);
    if (context.getMode() === 'integrated') void this.watch(chain);
  }

  /** Aborts with the error that the node must throw. */
  get signal(): AbortSignal {
    return this.stopped.signal;
  }

  /** To be called before the children of the group are published. */
  add(group: string, isRetried: boolean): void {
    this.groups.set(group, isRetried);
    if (this.signal.aborted) this.cancelGroups();
  }

  /** Nobody will take the results. */
  abort(error: Error): void {
    if (this.signal.aborted || this.closed.signal.aborted) return;
    this.stopped.abort(error);
    this.cancelGroups();
  }

  /** Ends the execution, because whoever started its groups was stopped. @returns the error that the node must throw */
  abandoned(): Error {
    const error = nodeError(this.context.getNode(), { message: ABANDONED });
    failBeforeNextNode(this.context, error);
    return error;
  }

  close(): void {
    this.closed.abort();
  }

  private end(message: string): void {
    if (this.closed.signal.aborted) return;
    const error = nodeError(this.context.getNode(), { message });
    // With On Error: Continue, a sub-workflow would otherwise run on without its caller.
    failBeforeNextNode(this.context, error);
    this.abort(error);
  }

  private async watch(chain: readonly ChainLink[]): Promise<void> {
    const { signal } = this.closed;
    const deadline = executionDeadline(this.context) ?? Infinity;
    // In queue mode the execution of an MCP Server Trigger has ended before its tool runs.
    const callers = chain.filter(({ status }) => status === 'running');
    for (;;) {
      await sleep(CHECK_MS, signal);
      if (signal.aborted) return;
      if (Date.now() >= deadline) {
        return this.end('The workflow timeout passed while Run in Parallel waited for its tasks');
      }
      const statuses = await Promise.all(callers.map(({ id }) => readStatus(id)));
      if (statuses.some((status) => ENDED.includes(status ?? ''))) return this.end(STOPPED);
    }
  }

  private cancelGroups(): void {
    for (const [group, isRetried] of this.groups) {
      if (!(isRetried && this.keepsForRetry)) void this.cancel(group);
    }
    this.groups.clear();
  }

  private async cancel(group: string): Promise<void> {
    try {
      const withRedis = await requireRedis(this.context);
      await retryWhileUnavailable(
        () => withRedis((redis) => cancelGroup(redis, group, { stop: true })),
        { limitMs: REPORT_WAIT_MS },
      );
    } catch (error) {
      this.context.logger?.error(
        `Agent Swarm: the tasks of group "${group}" keep running although their execution has ended. Use Group: Cancel. ${messageOf(error)}`,
      );
    }
  }
}

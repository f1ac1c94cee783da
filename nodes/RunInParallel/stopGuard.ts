import type { IExecuteFunctions } from 'n8n-workflow';

import {
  cancelGroup,
  messageOf,
  REPORT_WAIT_MS,
  retryWhileUnavailable,
  sleep,
} from '../../src/internal';
import { requireRedis } from '../AgentSwarm/credentials';
import { nodeError } from '../lib/forms/errors';
import { type ChainLink, readStatus } from '../lib/n8nInternals/otherExecutions/callChain';
import {
  executionDeadline,
  failBeforeNextNode,
} from '../lib/n8nInternals/runningExecution/execution';

/** How often a sub-workflow polls the status of its calling executions, in ms. */
const CHECK_MS = 3000;
/**
 * A cancellation up to this many ms before the workflow's deadline counts as a timeout, because n8n's timer and the
 * deadline differ slightly.
 */
const TIMEOUT_TOLERANCE_MS = 1000;
const ENDED = ['canceled', 'crashed', 'error', 'deleted'];

/** This message must contain "canceled": n8n looks for that word to give the execution the status `canceled`. */
const STOPPED = 'The execution was canceled while Run in Parallel was sending or waiting';
/** This message must not contain "canceled", or an n8n worker would not report the end of the execution. */
const ABANDONED = 'The task or execution that started this swarm was stopped';

/**
 * Cancels a node's child tasks if the execution is stopped while the node is sending them or is blocked waiting for
 * them. n8n's cancel signal does not reach sub-workflows. In a sub-workflow, the guard therefore also polls the status
 * of the calling executions and checks the workflow timeout.
 */
export class StopGuard {
  private readonly stopped = new AbortController();
  private readonly closed = new AbortController();
  /** Maps each group ID to whether a retry of the parent task would reuse that group. */
  private readonly groups = new Map<string, boolean>();
  private keepsForRetry = false;
  private keepsAll = false;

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

  /** Aborts when the node must stop. The abort reason is the error for the node to throw. */
  get signal(): AbortSignal {
    return this.stopped.signal;
  }

  /**
   * Registers a group for cancellation. Call this before publishing the group's tasks, so that a stop during publishing
   * cancels them too.
   */
  add(group: string, isRetried: boolean): void {
    this.groups.set(group, isRetried);
    if (this.signal.aborted) this.cancelGroups();
  }

  /** Aborts `signal` and cancels the groups, whose results this execution will never collect. */
  abort(error: Error): void {
    if (this.signal.aborted || this.closed.signal.aborted) return;
    this.stopped.abort(error);
    this.cancelGroups();
  }

  /**
   * Like `abort`, for a task that will run again. The groups of a top-level execution are kept, even in the last
   * attempt, because the next run finds them again and would otherwise get canceled children.
   */
  postponed(error: Error): void {
    this.keepsAll = this.context.getMode() !== 'integrated';
    this.abort(error);
  }

  /**
   * Fails this execution, and returns the error for the node to throw. Called when the swarm is abandoned, which means
   * that the task or execution that started it was stopped.
   */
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
    // Throwing is not enough: with On Error set to Continue, a sub-workflow would keep running after its caller has
    // ended.
    failBeforeNextNode(this.context, error);
    this.abort(error);
  }

  private async watch(chain: readonly ChainLink[]): Promise<void> {
    const { signal } = this.closed;
    const deadline = executionDeadline(this.context) ?? Infinity;
    // Watch only the calling executions that are still running, because a caller that has already ended was not
    // necessarily stopped. For example, in queue mode an MCP Server Trigger's execution ends before its tool even
    // starts.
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
      if (!this.keepsAll && !(isRetried && this.keepsForRetry)) void this.cancel(group);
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

import { setTimeout as delay } from 'node:timers/promises';

import { readToken } from '../../src/base/redis/deliveryToken';
import { listenOnLoopback, readBody, sendJson } from '../../test/support/process/loopback';
import { Watchers } from '../../test/support/time/watchers';
import type { PlannedTask } from './plan';

/** A logged HTTP request from a workflow run. */
export interface Seen {
  /**
   * The kind of request: an LLM request, a side effect, or a notice that the workflow has passed its Task: Complete
   * node.
   */
  readonly what: 'llm' | 'effect' | 'completed';
  /** The task ID. A request that covers several chat messages gets a separate log entry for each message. */
  readonly task: string;
  /**
   * A unique ID of the workflow run. The fencing token alone is not unique, because tasks that are leased together
   * share one token.
   */
  readonly run: string;
  /**
   * The request's sequence number, which the recorder returns in its response. For a side-effect request, the workflow
   * stores this number as the task's result.
   */
  readonly receipt: number;
  /** The fencing token of the run's lease. 0 for the built-in trigger, which has no leases. */
  readonly fence: number;
  /** The attempt number, starting at 1. */
  readonly attempt: number;
  /** When the request arrived, as Unix time in ms. */
  readonly at: number;
  /** When the response is due, as Unix time in ms. */
  readonly until: number;
  /**
   * Whether this should be the task's last request of this kind. False if the mock LLM's response deliberately causes a
   * retry.
   */
  readonly final: boolean;
}

/** An HTTP server that acts as the mock LLM and as the target of side effects, and logs every request. */
export interface Recorder {
  readonly url: string;
  readonly seen: readonly Seen[];
  /** The IDs of the tasks whose side effect has happened. */
  readonly effects: ReadonlySet<string>;
  expect(tasks: readonly PlannedTask[]): void;
  /** Resolves with the first logged request that matches `fits`, waiting for it if necessary. */
  first(fits: (one: Seen) => boolean, timeoutMs: number): Promise<Seen>;
  stop(): Promise<void>;
}

const WELL = { status: 200, end: 'well', final: true };

export async function startRecorder(): Promise<Recorder> {
  const plan = new Map<string, PlannedTask>();
  const calls = new Map<string, number>();
  const seen: Seen[] = [];
  const effects = new Set<string>();
  const watchers = new Watchers(() => `${seen.length} things seen, ${effects.size} effects`);

  /** Chooses the mock LLM's response from the task's planned behaviour and its number of earlier requests. */
  const answer = (task: string): { status: number; end: string; final: boolean } => {
    const nth = (calls.get(task) ?? 0) + 1;
    calls.set(task, nth);
    const kind = plan.get(task)?.kind;
    const failures = { fails_once: 1, fails_twice: 2 }[kind as string] ?? 0;
    if (kind === 'fails_for_good') return { status: 422, end: 'refused', final: true };
    if (nth <= failures) return { status: 503, end: 'failed', final: false };
    if (kind === 'silent' && nth === 1) return { status: 200, end: 'silent', final: false };
    return WELL;
  };

  const server = await listenOnLoopback(async (request, response) => {
    const url = new URL(request.url ?? '/', 'http://recorder');
    const [, what, task = ''] = url.pathname.split('/');
    await readBody(request);
    if (what !== 'llm' && what !== 'effect' && what !== 'completed') {
      return sendJson(response, 404, { error: `nothing at ${url.pathname}` });
    }
    const delivery = url.searchParams.get('delivery') ?? '';
    const attempt = Number(url.searchParams.get('attempt') ?? '0');
    const tasks = task.split(',');
    const answers = what === 'llm' ? tasks.map(answer) : [];
    const { status, end, final } = answers.find((one) => one.end !== 'well') ?? WELL;
    const waitMs = what === 'llm' ? (plan.get(tasks[0] ?? '')?.answersAfterMs ?? 0) : 0;
    const [receipt, fence, at] = [seen.length, fenceOf(delivery), Date.now()];
    const run = `${fence} ${task}`;
    for (const one of tasks) {
      seen.push({ what, task: one, run, receipt, fence, attempt, at, until: at + waitMs, final });
      if (what === 'effect') effects.add(one);
    }
    watchers.changed();
    if (what === 'llm') await delay(waitMs);
    sendJson(response, status, { task_id: task, delivery, attempt, end, receipt });
  });

  return {
    url: server.url,
    seen,
    effects,
    expect: (tasks) => tasks.forEach((task) => plan.set(task.id, task)),
    async first(fits, timeoutMs) {
      let found: Seen | undefined;
      await watchers.until(() => (found ??= seen.find(fits)) !== undefined, timeoutMs);
      return found as unknown as Seen;
    },
    async stop() {
      watchers.stop();
      await server.stop();
    },
  };
}

function fenceOf(delivery: string): number {
  if (delivery === '') return 0;
  const token = readToken(delivery);
  return token.test ? 0 : token.fence;
}

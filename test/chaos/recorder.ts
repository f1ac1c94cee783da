import { setTimeout as delay } from 'node:timers/promises';

import { readToken } from '../../src/tasks/token';
import { listenOnLoopback, readBody, sendJson } from '../support/loopback';
import { Watchers } from '../support/watchers';
import type { PlannedTask } from './plan';

/** A request of a run. */
export interface Seen {
  /** A call of the LLM, a side effect, or the node after Complete. */
  readonly what: 'llm' | 'effect' | 'completed';
  /** A run of a conversation is seen once for each of its messages. */
  readonly task: string;
  /** Identifies the run. Tasks that were leased together have the same fence. */
  readonly run: string;
  /** Number of the request. The workflow gets it in the response, and reports that of its side effect as its result. */
  readonly receipt: number;
  /** Of the lease under which it happened; 0 where there is none (the built-in trigger). */
  readonly fence: number;
  /** Number of the try, 1 for the first. */
  readonly attempt: number;
  /** ms since 1970 */
  readonly at: number;
  /** When the response is due, ms since 1970. */
  readonly until: number;
  /** Of an LLM call: its task needs no other one. */
  readonly final: boolean;
}

/** A stand-in for an LLM and a place for side effects, with a log of all requests. */
export interface Recorder {
  readonly url: string;
  readonly seen: readonly Seen[];
  /** Different tasks whose side effect happened. */
  readonly effects: ReadonlySet<string>;
  expect(tasks: readonly PlannedTask[]): void;
  /** Resolves with the first thing seen, past or future, that fits. */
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

  /** The LLM: what it answers depends on the task, and on whether it was asked before. */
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

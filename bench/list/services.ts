import { hash } from 'node:crypto';

import { listenOnLoopback, readBody, sendJson } from '../../test/support/process/loopback';
import { Watchers } from '../../test/support/time/watchers';
import type { Scenario } from './scenarios';

const FAILURE_RATE = 0.05;
/** The store goes down when this share of the rows is done. */
const OUTAGE_AT = 0.3;
export const OUTAGE_MS = 120_000;

export interface Answered {
  readonly row?: string;
  readonly answer?: string;
}

/** The calculation that the agent's tool is asked for. Its result is the answer. */
export const sumOf = (row: string): string => row.replace('row-', '7 * ');

const isRight = ({ row = '', answer }: Answered): boolean =>
  answer === String(7 * Number(row.replace('row-', '')));

export type Services = Awaited<ReturnType<typeof startServices>>;

/**
 * Starts the table, the mail service and the store, which check each answer against its row. `/report` receives the
 * items that Run in Parallel has returned.
 */
export async function startServices({ rows, hasFaults }: Scenario) {
  const all = Array.from({ length: rows }, (_, at) => `row-${at}`);
  const mails = new Map<string, number>();
  /** When each row was first stored, in that order. */
  const stored = new Map<string, number>();
  const wrong = new Set<string>();
  const state = { lastRequestAt: Date.now(), reportedAt: 0 };
  const watchers = new Watchers(() => `${stored.size} of ${rows} rows`);
  const writes = new Map<string, number>();
  /** A random number that is the same for the same write in every set-up. */
  const chanceOf = (row: string): number => {
    writes.set(row, (writes.get(row) ?? 0) + 1);
    return hash('sha256', `${row} ${writes.get(row)}`, 'buffer').readUInt32BE() / 2 ** 32;
  };
  let downUntil: number | undefined;
  const store = (row: string): number => {
    if (hasFaults) {
      if (stored.size >= OUTAGE_AT * rows) downUntil ??= Date.now() + OUTAGE_MS;
      if (Date.now() < (downUntil ?? 0)) return 503;
      if (chanceOf(row) < FAILURE_RATE) return 500;
    }
    if (!stored.has(row)) stored.set(row, Date.now());
    return 200;
  };
  const report = (items: readonly Answered[]) => {
    for (const [at, row] of all.entries())
      if (items[at]?.row !== row || !isRight(items[at])) wrong.add(row);
    state.reportedAt = Date.now();
  };
  const server = await listenOnLoopback(async (request, response) => {
    state.lastRequestAt = Date.now();
    if (request.url === '/open') {
      const open = all.flatMap((row) => (stored.has(row) ? [] : { row }));
      return sendJson(response, 200, open);
    }
    const body = JSON.parse(await readBody(request)) as Answered & { items?: Answered[] };
    const { row = '', items } = body;
    if (items) report(items);
    else if (!isRight(body)) wrong.add(row);
    if (request.url === '/mail') mails.set(row, (mails.get(row) ?? 0) + 1);
    sendJson(response, request.url === '/store' ? store(row) : 200, items ? {} : body);
    watchers.changed();
  });
  return { ...server, mails, stored, wrong, state, watchers };
}

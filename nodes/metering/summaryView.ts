import type { IDataObject, NodeExecutionHint } from 'n8n-workflow';

import { formatDollars } from '../../src/internal';
import { recordOf, setWarning } from '../internals/nodeRuns';
import { hintOnce } from '../shared/hints';
import type { View } from './executionView';
import type { MeteredContext } from './tasksOfCall';

interface Summary {
  sent: number;
  reused: number;
  unpriced: number;
  dollars: number;
  waitedSeconds: number;
  /** Updated in place: n8n keeps a reference to the hint, and reads its message only when it saves the execution. */
  readonly hint: NodeExecutionHint;
}

const UNPRICED = 'No price is known for the request to';

/**
 * Removes a node's "no price is known" warning. Called once Report Usage has supplied a cost for all of the node's
 * requests.
 */
export function withdrawUnpricedWarning(context: object, node: string): void {
  const record = recordOf(context);
  if (record) setWarning(record, node, UNPRICED);
}

/** The summary of each node run, keyed by the run's context. */
const summaries = new WeakMap<object, Summary>();

/**
 * Shows a summary of a node's LLM requests as a hint above the node's output. This view is for nodes from other
 * packages, because it changes neither their run data nor their output.
 *
 * @param limitOf returns the label of an applicable spending limit, if there is one
 */
export function summaryView(
  context: MeteredContext,
  trigger: string,
  limitOf: () => string | undefined,
): View {
  return {
    enter({ model }) {
      const summary = summaryOf(context);
      const show = () => void (summary.hint.message = describe(trigger, summary));
      show();
      return {
        refused: () => undefined,
        ended({ reused, failed, used, waited_seconds: waited = 0 }) {
          const { cost_usd: cost } = (used ?? {}) as IDataObject;
          if (reused) summary.reused += 1;
          else if (failed !== 'not_sent') summary.sent += 1;
          if (cost === null) summary.unpriced += 1;
          summary.dollars += Number(cost ?? 0);
          summary.waitedSeconds += Number(waited);
          show();
          const limit = cost === null ? limitOf() : undefined;
          if (limit === undefined) return;
          const message = `${UNPRICED} "${model as string}", so ${limit} does not cover it. Add Rate Limit: Report Usage with its Cost after this node.`;
          hintOnce(context, message, 'warning');
        },
      };
    },
  };
}

function summaryOf(context: MeteredContext): Summary {
  const known = summaries.get(context);
  if (known) return known;
  const hint: NodeExecutionHint = { message: '', type: 'info', location: 'outputPane' };
  const summary = { sent: 0, reused: 0, unpriced: 0, dollars: 0, waitedSeconds: 0, hint };
  summaries.set(context, summary);
  context.addExecutionHints?.(hint);
  return summary;
}

function describe(trigger: string, summary: Summary): string {
  const { sent, reused, unpriced, dollars, waitedSeconds } = summary;
  const parts = [
    `${sent} LLM ${sent === 1 ? 'request' : 'requests'}`,
    sent > unpriced && formatDollars(dollars),
    unpriced > 0 && `${unpriced} without a price`,
    reused > 0 && `${reused} reused from an earlier attempt`,
    waitedSeconds >= 1 && `waited ${Math.round(waitedSeconds)} s`,
  ];
  return `Metered by "${trigger}": ${parts.filter(Boolean).join(', ')}`;
}

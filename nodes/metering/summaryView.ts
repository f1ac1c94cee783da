import type { IDataObject, NodeExecutionHint } from 'n8n-workflow';

import { formatDollars } from '../../src';
import type { View } from './executionView';
import type { MeteredContext } from './nodeMeter';

const views = new WeakMap<object, View>();

/**
 * Sums up the requests of a node in one hint above its output. The node is not one of this package, so its runs and its
 * output stay as they are.
 */
export function summaryView(context: MeteredContext, trigger: string): View {
  const view = views.get(context) ?? newView(context, trigger);
  views.set(context, view);
  return view;
}

function newView(context: MeteredContext, trigger: string): View {
  const totals = { sent: 0, reused: 0, unpriced: 0, dollars: 0, seconds: 0 };
  // n8n keeps the object, and reads it when it saves the execution.
  const hint: NodeExecutionHint = { message: '', type: 'info', location: 'outputPane' };
  const add = ({ reused, failed, used, waited_seconds: seconds = 0 }: IDataObject): void => {
    const { cost_usd: cost } = (used ?? {}) as IDataObject;
    if (reused) totals.reused += 1;
    else if (failed !== 'not_sent') totals.sent += 1;
    if (cost === null) totals.unpriced += 1;
    totals.dollars += Number(cost ?? 0);
    totals.seconds += Number(seconds);
    hint.message = describe(trigger, totals);
  };
  return {
    enter() {
      if (hint.message === '') {
        hint.message = describe(trigger, totals);
        context.addExecutionHints?.(hint);
      }
      return { ended: add, refused: () => undefined };
    },
  };
}

function describe(
  trigger: string,
  { sent, reused, unpriced, dollars, seconds }: Readonly<Record<string, number>>,
): string {
  const parts = [
    `${sent} LLM ${sent === 1 ? 'request' : 'requests'}`,
    sent !== unpriced && formatDollars(dollars ?? 0),
    unpriced !== 0 && `${unpriced} without a price`,
    reused !== 0 && `${reused} reused from an earlier attempt`,
    Number(seconds) >= 1 && `waited ${Math.round(Number(seconds))} s`,
  ];
  return `Metered by "${trigger}": ${parts.filter(Boolean).join(', ')}`;
}

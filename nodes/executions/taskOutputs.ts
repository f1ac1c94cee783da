import type { INodeExecutionData } from 'n8n-workflow';

import { claimsWithin, creatorOf, type TaskOutput } from '../../src';
import { deliveryOf, liveTokenOf } from './deliveryFinder';
import { nameOfRecord } from './origin';
import type { ExecutionRecord } from '../internals/executionRecord';
import { lastOutputs } from '../internals/lastOutput';

/**
 * The automatic results of a successful execution, by task key: the JSON of one item, or a list for several.
 *
 * @returns undefined before version 3 of the trigger, and for a record that cannot be read
 */
export function taskOutputsOf(
  execution: string,
  record: ExecutionRecord,
): ReadonlyMap<string, TaskOutput> | undefined {
  try {
    return readOutputs(execution, record);
  } catch {
    // The end must be reported all the same. The results are then marked as omitted.
    return undefined;
  }
}

function readOutputs(
  execution: string,
  record: ExecutionRecord,
): Map<string, TaskOutput> | undefined {
  const all = lastOutputs(record);
  if (!all) return undefined;
  const deliveries = all.map(({ start }) => deliveryOf(start.json) ?? '');
  // The tasks of a batch share what their execution stores.
  const shared = all.length > 1 ? nameOfRecord(execution, record) : undefined;
  const outputs = new Map<string, TaskOutput>();
  for (const [at, { start, items }] of all.entries()) {
    const own = deliveries[at] ?? '';
    const token = liveTokenOf(own);
    if (!token) continue;
    const access = {
      // Version 1.0 did not say what a sender passes on.
      given: token.rights ?? claimsWithin(start.json),
      creator: shared ?? creatorOf(token),
      hasStatusUrl: token.client !== undefined,
    };
    const output = outputOf(items, own, deliveries);
    outputs.set(token.key, output.kind === 'json' ? { ...output, ...access } : output);
  }
  return outputs;
}

function outputOf(
  items: readonly INodeExecutionData[] | undefined,
  own: string,
  deliveries: readonly string[],
) {
  const notPaired = { kind: 'omitted', reason: 'not_paired' } as const;
  if (!items) return notPaired;
  if (items.length === 0) return { kind: 'none' } as const;
  try {
    const values = items.map(({ json }) => json);
    const text = JSON.stringify(values.length === 1 ? values[0] : values);
    // n8n pairs items by position when a node does not, which is wrong after that node has reordered them.
    if (deliveries.some((one) => one !== own && text.includes(one))) return notPaired;
    const hasFiles = items.some(({ binary = {} }) => Object.keys(binary).length > 0);
    return { kind: 'json', json: withoutDelivery(text, own), hasFiles } as const;
  } catch {
    return { kind: 'omitted', reason: 'not_json' } as const;
  }
}

/**
 * Removes the trigger's `swarm` at any depth, and copies of its token: whoever reads a result could otherwise act as the
 * task.
 *
 * @param json the result as JSON
 */
export function withoutDelivery(json: string, delivery: string): string {
  const drop = (name: string, value: unknown) =>
    name === 'swarm' && deliveryOf({ swarm: value }) !== undefined ? undefined : value;
  const rest = json.includes('"swarm":') ? JSON.stringify(JSON.parse(json), drop) : json;
  return rest.replaceAll(delivery, '***');
}

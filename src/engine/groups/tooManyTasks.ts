import { ValidationError } from '../../base/core/errors';
import { figure } from '../../base/core/format';
import { MAX_CHILDREN } from '../../base/domain/groups';
import type { ChildRequest } from './children';

interface List {
  readonly count: number;
  readonly areItems?: boolean;
  request(index: number): ChildRequest;
}

/**
 * The peak memory for one row whose result is as large as its data: a fixed number of bytes, and a multiple of the data.
 * Measured with `npm run bench -- rows`. n8n holds several copies of the execution while it saves and loads it.
 */
const COST = {
  n8n: { bytes: 12_000, copies: 18 },
  redis: { bytes: 2000, copies: 3 },
} as const;
/** How many rows are measured. */
const SAMPLE = 100;

/** Returns the refusal of a list that exceeds Max Tasks, which says what the whole list would need. */
export function tooManyTasks(list: List, max: number): ValidationError {
  const { count, areItems } = list;
  const rowBytes = meanBytesOf(list);
  const [n8n, redis] = [COST.n8n, COST.redis].map(({ bytes, copies }) =>
    describeBytes(count * (bytes + copies * rowBytes)),
  );
  const needs = `If the results are as large as the rows, this list needs up to about ${n8n} of free memory for n8n, and ${redis} in Redis.`;
  const remedy =
    count > MAX_CHILDREN
      ? `Split the list, because Max Tasks allows at most ${figure(MAX_CHILDREN)}.`
      : 'Raise Options > Max Tasks, or split the list.';
  return new ValidationError(
    areItems ? 'The input' : 'Task List',
    `has ${figure(count)} ${areItems ? 'items' : 'tasks'}, more than ${figure(max)}`,
    `${remedy} ${needs} Task: Dispatch has no such limit, if the worker saves its own results.`,
  );
}

function meanBytesOf(list: List): number {
  const length = Math.min(list.count, SAMPLE);
  const rows = Array.from({ length }, (_, at) =>
    list.request(Math.floor((at * list.count) / length)),
  );
  return Buffer.byteLength(JSON.stringify(rows.map(({ data }) => data))) / length;
}

const describeBytes = (bytes: number): string =>
  bytes < 1e9 ? `${Math.ceil(bytes / 1e7) * 10} MB` : `${(bytes / 1e9).toFixed(1)} GB`;

import type { INode } from 'n8n-workflow';

import { getOrInsert, type WorkerMistake } from '../../../src/internal';
import { TASK_ITEM_FIELDS } from '../executions/taskRows';
import type { ItemShape } from '../forms/itemShape';
import { type ItemRead, readsOf, spell } from './expressions';
import { isBranching } from './routes';
import type { SeenFields } from './seenFields';

/* Finds expressions that read a field where the item has none. n8n raises no error for them: they are just empty. */

/** Why a field is not where an expression reads it. */
export interface Mismatch {
  /** Completes the sentence "… reads $json.x, but". */
  readonly reason: string;
  /** Where the value is. */
  readonly instead?: readonly string[];
  readonly remedy?: string;
  /**
   * - `suspected`: no item is known to have the field
   * - `seen`: items have the value in another place
   * - `proven`: that holds for all items
   */
  readonly evidence: 'suspected' | 'seen' | 'proven';
  /** Set if the field is simply absent, which a condition or a fallback may expect. */
  readonly mayBeOptional?: boolean;
}

/** Returns why a node's items lack a field, or undefined if they may have it. */
export type Shape = (path: readonly [string, ...string[]]) => Mismatch | undefined;

export function evidenceIn(seen: SeenFields, ...path: readonly string[]): Mismatch['evidence'] {
  if (!seen.has(...path)) return 'suspected';
  return seen.isComplete ? 'proven' : 'seen';
}

/** Returns how a sender can add a field that an earlier node of its workflow has, or undefined if none has it. */
export type FindEarlier = (field: string) => string | undefined;

const SHOW_FIELDS = 'In the trigger, set Options > Output to Item and Task Fields.';

/** The shape of the trigger's items, given the fields that they are known to have. */
export function triggerShape(shape: ItemShape, seen: SeenFields, findEarlier?: FindEarlier): Shape {
  const missing = (name: string): Mismatch | undefined => {
    if (!seen.isComplete) return undefined;
    const remedy = findEarlier?.(name);
    return {
      reason: 'no task has that field',
      remedy:
        remedy ?? 'Check the name, or add the field to Data in the node that sends the tasks.',
      evidence: remedy ? 'proven' : 'suspected',
      mayBeOptional: true,
    };
  };
  return (path) => {
    const [first, ...rest] = path;
    const [second] = rest;
    if (shape === 'task') {
      if (first === 'data' && second && !seen.has(first, second)) return missing(second);
      if (TASK_ITEM_FIELDS.includes(first) || seen.has(first)) return undefined;
      const reason = 'the trigger outputs the item under data';
      return { reason, instead: ['data', ...path], evidence: evidenceIn(seen, 'data', first) };
    }
    if (seen.has(first) || (first === 'swarm' && shape === 'item_and_fields')) return undefined;
    if (first === 'data') {
      const evidence = evidenceIn(seen, ...rest.slice(0, 1));
      // Before the first task, a column named `data` cannot be ruled out.
      const unless = evidence === 'suspected' ? ' (unless the item has a field of that name)' : '';
      const reason = `the trigger outputs the item itself, and not under data${unless}`;
      return { reason, instead: rest, evidence };
    }
    if (first === 'swarm') {
      const reason = 'the trigger outputs the item without its task fields';
      return { reason, remedy: SHOW_FIELDS, evidence: evidenceIn(seen), mayBeOptional: true };
    }
    // The other task fields have names that are common for columns, so only their presence under `swarm` is a sign.
    if (first !== 'task_id' && !seen.has('swarm', first)) return missing(first);
    return {
      reason: 'task fields are under swarm',
      instead: ['swarm', ...path],
      ...(!seen.has('swarm') && shape === 'item' && { remedy: SHOW_FIELDS }),
      evidence: evidenceIn(seen),
    };
  };
}

/** Where the items of one output are read. */
export interface Readers {
  /** The node that outputs the items, if other nodes can name it to read that output. */
  readonly source: string | undefined;
  readonly nodes: readonly INode[];
  /** The nodes that get the items as their input. */
  readonly receivers: ReadonlySet<INode>;
  /** The nodes that run for every item. */
  readonly certain: ReadonlySet<INode>;
  label(node: INode): string;
}

const MAX_NAMED = 3;

/** Returns one mistake for each node and reason. */
export function findMismatches(shape: Shape, readers: Readers): WorkerMistake[] {
  return readers.nodes.flatMap((node) => {
    const reads = readsOf(node).filter(({ source }) =>
      source === undefined ? readers.receivers.has(node) : source === readers.source,
    );
    const byReason = new Map<string, { read: ItemRead; mismatch: Mismatch }[]>();
    for (const read of reads) {
      const mismatch = mismatchOf(shape, read);
      if (mismatch && !isExpected(node, read, mismatch, shape, reads))
        getOrInsert(byReason, mismatch.reason, () => []).push({ read, mismatch });
    }
    return [...byReason.values()].map((all) => {
      const proven = all.filter((one) => one.mismatch.evidence === 'proven' && !one.read.isGuarded);
      const { read, mismatch } = (proven[0] ?? all[0]) as (typeof all)[number];
      const names = [...new Set(all.map((one) => spell(one.read.source, one.read.path)))];
      const named =
        names.slice(0, MAX_NAMED).join(', ') + (names.length > MAX_NAMED ? ' and more' : '');
      const { reason, instead, remedy } = mismatch;
      const change =
        instead &&
        `Write ${spell(read.source, instead)} instead${names.length > 1 ? ', and so on' : ''}.`;
      return {
        problem: `${readers.label(node)} reads ${named}, but ${reason}.`,
        remedy: [remedy, change].filter(Boolean).join(' '),
        isCertain: proven.length > 0 && readers.certain.has(node),
      };
    });
  });
}

function mismatchOf(shape: Shape, { path: [first, ...rest] }: ItemRead): Mismatch | undefined {
  return first === undefined ? undefined : shape([first, ...rest]);
}

/** Whether the author allows for the missing field, as in `$json.text ?? $json.data.text`. */
function isExpected(
  node: INode,
  read: ItemRead,
  { evidence, mayBeOptional }: Mismatch,
  shape: Shape,
  all: readonly ItemRead[],
): boolean {
  if (mayBeOptional && (read.isGuarded || (isBranching(node) && read.path[0] !== 'swarm')))
    return true;
  if (!read.isGuarded) return false;
  // The default expressions of this package's nodes try the places of both shapes.
  if (evidence === 'suspected' || node.type.startsWith('n8n-nodes-agent-swarm.')) return true;
  return all.some((other) => other.text === read.text && !mismatchOf(shape, other));
}

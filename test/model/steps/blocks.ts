import * as fc from 'fast-check';

import { mostly, weighted } from '../shared/randomEvents';

/** A part of a generated workflow, with one entry. `compile.ts` turns blocks into nodes. */
export type Block =
  /**
   * - `set` adds its name to each item, `key` also a random value, and `lookBack` a field of the item's ancestor.
   * - `split` makes two items of each.
   * - `wait` suspends the execution.
   */
  | { readonly kind: 'set' | 'key' | 'lookBack' | 'split' | 'wait' }
  | Request
  /** Without Merge, the next node runs once for each branch. */
  | {
      readonly kind: 'if' | 'parallel';
      readonly branches: readonly [Blocks, Blocks];
      readonly merges?: boolean;
    }
  | { readonly kind: 'loop'; readonly size: number; readonly body: Blocks }
  | {
      readonly kind: 'call';
      readonly mode: 'once' | 'each';
      readonly body: Blocks;
      /** With `continues`, the sub-workflow ends with a write that always fails for the odd items. */
      readonly onError?: OnError;
    };

export type Blocks = readonly Block[];

/**
 * A node that calls the service. The journal finds the items of each write in another way.
 *
 * | kind | node | its items |
 * |---|---|---|
 * | get | HTTP Request, with the same response each time | are sent at once |
 * | token | HTTP Request, with a random response | are sent at once |
 * | post | HTTP Request | are sent at once |
 * | message | an app node | are sent in turn, and recorded by their requests |
 * | mail | Send Email | are sent in turn, each in a run of its own |
 */
export interface Request {
  readonly kind: 'get' | 'token' | 'post' | 'message' | 'mail';
  /** With `continues`, the service always refuses the odd items, which take the node's error output. */
  readonly onError?: OnError;
  /** Whether the node's input items are all equal, so that it reads each item's data from an earlier node. */
  readonly hasEqualItems?: boolean;
}

/** `retries` stands for Retry On Fail, `continues` for the error output, and `both` for the two together. */
export type OnError = 'stops' | 'retries' | 'continues' | 'both';

export interface Design {
  /** The number of items in the task. */
  readonly items: number;
  readonly blocks: Blocks;
}

const MAX_DEPTH = 3;

const onError = fc.oneof(
  weighted(3, fc.constant('stops' as const)),
  weighted(2, fc.constantFrom('retries', 'retries', 'continues', 'both')),
);
const request = (...kinds: Request['kind'][]): fc.Arbitrary<Request> =>
  fc.record({ kind: fc.constantFrom(...kinds), onError, hasEqualItems: fc.boolean() });
const leaf: fc.Arbitrary<Block> = fc.oneof(
  weighted(6, request('post', 'message', 'mail')),
  weighted(2, request('get', 'token')),
  weighted(4, fc.record({ kind: fc.constantFrom('set', 'key', 'key', 'lookBack', 'split') })),
  weighted(1, fc.constant({ kind: 'wait' as const })),
);

function blockAt(depth: number): fc.Arbitrary<Block> {
  if (depth === MAX_DEPTH) return leaf;
  const inner = blockAt(depth + 1);
  const body = fc.array(inner, { minLength: 1, maxLength: 2 });
  const branch = fc.array(inner, { maxLength: 2 });
  const composite = fc.oneof(
    fc.record({ kind: fc.constant('loop'), size: mostly(1, 2), body }),
    fc.record({
      kind: fc.constantFrom('if', 'parallel'),
      branches: fc.tuple(branch, branch),
      merges: mostly(true, false),
    }),
    fc.record({
      kind: fc.constant('call'),
      mode: fc.constantFrom('once', 'each'),
      body,
      onError,
    }),
  );
  return fc.oneof({ withCrossShrink: true }, weighted(1 + depth, leaf), weighted(2, composite));
}

/** Returns the blocks at all depths. */
export const flatten = (blocks: Blocks): Block[] =>
  blocks.flatMap((block) => [
    block,
    ...flatten('body' in block ? block.body : 'branches' in block ? block.branches.flat() : []),
  ]);

const isWrite = ({ kind }: Block): boolean => ['post', 'message', 'mail'].includes(kind);

export const designs: fc.Arbitrary<Design> = fc
  .record({
    items: fc.integer({ min: 1, max: 3 }),
    blocks: fc.array(blockAt(0), { minLength: 1, maxLength: 4 }),
  })
  .filter(({ blocks }) => flatten(blocks).some(isWrite) && flatten(blocks).length <= 12);

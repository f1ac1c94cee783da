import type { INode } from 'n8n-workflow';

import { kindOf, mentions } from '../executions/workflowGraph';

/*
 * The places in which a node can leave data for a later node, outside its output. By the next attempt, another
 * task may have overwritten that data, or the attempt may run in a process that never had it.
 */

type Access = Readonly<Record<'writes' | 'reads', (node: INode) => boolean>>;

/** Matches a node of this kind that has the given parameters. A running workflow also has those with default values. */
const is =
  (kind: string, parameters: Readonly<Record<string, string>> = {}) =>
  (node: INode): boolean =>
    kindOf(node) === kind &&
    Object.entries(parameters).every(([name, value]) => node.parameters[name] === value);

const anyOf =
  (...tests: Access['reads'][]) =>
  (node: INode): boolean =>
    tests.some((test) => test(node));

const usesStaticData = mentions(/getWorkflowStaticData/);

const STATIC_DATA: Access = { writes: usesStaticData, reads: usesStaticData };

const SIMPLE_VECTOR_STORE: Access = {
  writes: anyOf(is('vectorStoreInMemory', { mode: 'insert' }), is('vectorStoreInMemoryInsert')),
  // A later insert counts too, because it would add to a store that lacks the earlier documents.
  reads: (node) => kindOf(node).startsWith('vectorStoreInMemory'),
};

const DISK: Access = {
  writes: anyOf(
    is('readWriteFile', { operation: 'write' }),
    is('writeBinaryFile'),
    is('executeCommand'),
  ),
  reads: anyOf(
    is('readWriteFile', { operation: 'read' }),
    is('readBinaryFile'),
    is('readBinaryFiles'),
    is('executeCommand'),
  ),
};

const PLACES = [STATIC_DATA, SIMPLE_VECTOR_STORE, DISK];

/** Whether a node writes to one of these places, and may run again. Execute Command can have other effects too. */
export const onlyLeavesState = (node: INode): boolean =>
  kindOf(node) !== 'executeCommand' && PLACES.some(({ writes }) => writes(node));

/** Returns whether one of the nodes that `ran` writes static data, vectors or files that a node `ahead` may read. */
export const sharesUnsavedState = (ran: readonly INode[], ahead: readonly INode[]): boolean =>
  PLACES.some(({ writes, reads }) => ran.some(writes) && ahead.some(reads));

import { type INode, type INodeExecutionData, jsonStringify } from 'n8n-workflow';

import {
  type DeliveryItem,
  type Fields,
  fieldsIn,
  handleOf,
  perObject,
  sha256,
} from '../../../src/internal';
import { DIAGNOSIS } from '../executions/runError';
import { fileIdsIn, withoutFileIds } from '../files/jsonFiles';
import { nodeError } from '../forms/errors';
import type { Carried } from './carried';

/* Converts what a step has returned or thrown to the text that the journal stores, and back. */

export interface StepResult {
  readonly output?: unknown;
  /** Set instead of `output` if the step has thrown. */
  readonly error?: Fields | undefined;
  readonly carried?: Carried | undefined;
}

export type Swarm = DeliveryItem['swarm'];

/** Stands for the delivery token, which belongs to one attempt. */
const TOKEN = '\u0001delivery\u0001';
const TOKEN_IN_JSON = JSON.stringify(TOKEN).slice(1, -1);

/** @throws TypeError if the result has a value that JSON cannot represent */
export function encodeResult(result: StepResult, delivery: string): string {
  return toJson(result).replaceAll(delivery, TOKEN_IN_JSON);
}

export function toJson(value: unknown): string {
  try {
    return JSON.stringify(value);
  } catch {
    return jsonStringify(value, { replaceCircularRefs: true });
  }
}

/** Gives the result the token and the other `swarm` fields of the current attempt. */
export function decodeResult(text: string, swarm: Swarm): StepResult {
  if (!text.includes(TOKEN_IN_JSON) && !text.includes(handleIn(swarm)))
    return JSON.parse(text) as StepResult;
  const renew = (_name: string, value: unknown) =>
    isSwarm(value, swarm)
      ? { ...fieldsIn(value), ...swarm, delivery: fieldsIn(value).delivery }
      : value;
  return JSON.parse(text.replaceAll(TOKEN_IN_JSON, swarm.delivery), renew) as StepResult;
}

/** A row has the task's handle in place of the token. The handle is the same in every attempt. */
const handleIn = perObject(({ delivery }: Swarm) => handleOf(delivery));

function isSwarm(value: unknown, swarm: Swarm): boolean {
  const { delivery } = fieldsIn(value);
  return (
    (delivery === swarm.delivery || delivery === handleIn(swarm)) &&
    'last_attempt' in fieldsIn(value)
  );
}

/** Hashes a value without what differs between attempts. */
export function digestOf(value: unknown, swarm: Swarm): string {
  let text = toJson(value) ?? '';
  if (text.includes(swarm.delivery) || text.includes(handleIn(swarm))) {
    const masked = JSON.stringify(JSON.parse(text), (_name, each: unknown) =>
      isSwarm(each, swarm) ? TOKEN : each,
    );
    text = masked.replaceAll(swarm.delivery, '');
  }
  return sha256(withoutFileIds(text)).slice(0, 20);
}

/** Returns an item's data. A file that is fetched again gets another ID. */
export const contentOf = ({ json, binary = {} }: INodeExecutionData): unknown => [
  json,
  Object.entries(binary).map(([name, { id: _id, ...file }]) => [name, file]),
];

/**
 * Returns the items of a node, or of a call of a sub-workflow, by output. Returns undefined if `output` is something
 * else, such as a tool's response.
 */
export function itemListsIn(output: unknown): INodeExecutionData[][] | undefined {
  const { executionId, data } = fieldsIn(output);
  const lists = executionId === undefined ? output : data;
  const areLists =
    Array.isArray(lists) && lists.every((items) => items === null || Array.isArray(items));
  return areLists
    ? (lists as (INodeExecutionData[] | null)[]).map((items) => items ?? [])
    : undefined;
}

/** @param isOwn in combined binary mode, whether an ID in an item's JSON is that of a file */
export const filesIn = (
  items: readonly INodeExecutionData[],
  isOwn?: (id: string) => boolean,
): string[] => [
  ...new Set(
    items.flatMap((item) => [
      ...Object.values(item?.binary ?? {}).flatMap(({ id }) => id ?? []),
      ...(isOwn ? fileIdsIn(item?.json).filter(isOwn) : []),
    ]),
  ),
];

/** Copies the fields that later nodes can see. An error's `node` and request are left out, because they hold secrets. */
export function storedError(error: unknown): Fields {
  const { name, message, description, httpCode, [DIAGNOSIS]: diagnosis } = fieldsIn(error);
  return { name, message: message ?? String(error), description, httpCode, [DIAGNOSIS]: diagnosis };
}

export const thrownError = (node: INode, stored: Fields): Error =>
  Object.assign(nodeError(node, { message: String(stored.message) }), stored);

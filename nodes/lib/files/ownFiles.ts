import { isObject, perObject } from '../../../src/internal';
import type { ExecutionRecord } from '../n8nInternals/otherExecutions/executionRecord';
import { itemsIn } from '../n8nInternals/runData/nodeRuns';
import { fileIdsIn } from './jsonFiles';

const REQUEST_PARTS = ['body', 'query', 'params', 'headers'];

/** The file IDs that the caller of a webhook has written into its request. */
const requestedIds = perObject(
  (record: ExecutionRecord): ReadonlySet<string> =>
    new Set(
      itemsIn(record)
        .filter(({ json }) => isObject(json.params) && isObject(json.query))
        .flatMap(({ json }) => REQUEST_PARTS.flatMap((part) => fileIdsIn(json[part]))),
    ),
);

/**
 * Returns whether an ID in the JSON of an execution's items may be read. n8n lets a node read any file, so an ID from a
 * request would give its sender any file whose ID it knows. Agent Swarm Trigger removes the IDs from a task's data.
 */
export const ownFilesOf =
  (record: ExecutionRecord | undefined) =>
  (id: string): boolean =>
    record === undefined || !requestedIds(record).has(id);

import { messageFieldError, withinStack } from '../core/depth';
import { ValidationError } from '../core/errors';
import { MAX_BODY_BYTES } from '../domain/names';
import { messageSchema, type MessageSettings } from '../domain/settings';
import { parseBody, readText, rewriteBody } from './body';
import { restoreCallbackUrls } from './callbackUrls';
import { isForeign } from './decode';
import type { Delivery } from '../domain/message';
import { firstProblem } from '../core/validation';
import { isObject, type Json, type JsonObject } from '../core/json';
import { fieldsIn } from '../core/fields';
import { NEEDS_FILES, readTaskBody } from '../domain/taskBody';

/**
 * Applies a JSON Merge Patch (RFC 7396) to the body of a dead letter. A body that is not a JSON object is replaced.
 *
 * @throws ValidationError when the result is not a task, or the edit changes data that is stored in Redis
 */
export function patchBody(
  delivery: Delivery,
  edit: JsonObject,
  reading: MessageSettings = messageSchema.parse({}),
): Buffer {
  const text = readText(delivery, MAX_BODY_BYTES) ?? '';
  const edited = withinStack('Edit', () => rewriteBody(text, (body) => mergeInto(body, edit)));
  const json = parseBody(edited) as JsonObject;
  const isData = isForeign(delivery.headers, reading);
  const unreadable = messageFieldError('Edit', isData ? json : json.data);
  if (unreadable) {
    const { problem, hint } = unreadable;
    throw new ValidationError('Edit', `results in data that ${problem}`, hint);
  }
  const result = readTaskBody(json);
  if (!result.success && !isData) {
    const { field, problem } = firstProblem(result.error);
    throw new ValidationError(
      'Edit',
      `results in an invalid task: ${field} ${problem}`,
      `Include a valid ${field} in the edit.`,
    );
  }
  const { maxBytes } = reading;
  const encoded = Buffer.from(edited);
  if (encoded.length <= maxBytes) return encoded;
  throw new ValidationError(
    'Edit',
    `results in a task of ${encoded.length} bytes, which exceeds the trigger's Max Message Size of ${maxBytes}`,
    'Raise Max Message Size, or store large data with Payload: Store and pass its claim as ref.',
  );
}

export function hasDeadline(
  delivery: Delivery,
  reading: MessageSettings = messageSchema.parse({}),
): boolean {
  // In a third-party message, a `deadline` field is ordinary data.
  if (isForeign(delivery.headers, reading)) return false;
  const json = parseBody(readText(delivery, MAX_BODY_BYTES) ?? '');
  return isObject(json) && json.deadline != null;
}

function mergeInto(json: Json | undefined, edit: JsonObject): Json {
  const before = isObject(json) ? json : {};
  const hasFiles = before.data_claim === NEEDS_FILES;
  const { data_claim: claim } = hasFiles ? fieldsIn(before.agent_swarm_files) : before;
  if (claim != null && 'data' in edit && !('data_claim' in edit)) {
    throw new ValidationError(
      'Edit',
      `changes data, but the data of this task is stored in Redis as ${JSON.stringify(claim)}`,
      'Load the payload, dispatch a new task with the changed data, and discard the dead letter.',
    );
  }
  return merge(before, restoreCallbackUrls(edit, before));
}

/** Applies a merge patch. Uses a `Map`, so that a field named `__proto__` cannot change the prototype. */
function merge(target: Json | undefined, patch: Json): Json {
  if (!isObject(patch)) return patch;
  const merged = new Map(isObject(target) ? Object.entries(target) : []);
  for (const [name, value] of Object.entries(patch)) {
    if (value === null) merged.delete(name);
    else merged.set(name, merge(merged.get(name), value));
  }
  return Object.fromEntries(merged);
}

import { lua } from './scriptTypes';

/* Sets of keys that several scripts declare. Each set matches the result of one method of `Keys`. */

const { key } = lua;

/** `Keys.now` */
export const NOW_KEYS = { now: key, retriesById: key, heldBack: key };

/** `Keys.retrySets` */
export const RETRY_KEYS = { retriesByKey: key, retriesById: key };

/** `Keys.ends` */
export const END_KEYS = { waits: key, retriesById: key, counts: key, minutes: key };

/** `Keys.inputs` */
export const INPUT_KEYS = { inputs: key, inputOrder: key };

/** `Keys.groupKeys` */
export const GROUP_KEYS = {
  group: key,
  children: key,
  unpublished: key,
  completions: key,
  results: key,
};

/** `Keys.conversation` */
export const CONVERSATION_KEYS = { conversation: key, dueSet: key, mailbox: key, heldBack: key };

/**
 * A task's result is the value given to Task: Complete (an explicit result), or else the output of the workflow's last
 * node (an automatic result).
 *
 * Tasks, groups and callbacks store small results inline. Any other result is replaced by a stub, which references a
 * stored payload or says why the result was omitted.
 *
 * Stubs and inline results use the same field, so code that only copies a result need not tell them apart.
 */

import { z } from 'zod/v4';

import type { Json } from '../core/json';
import type { FileSource, FileStore } from './files';

/**
 * Results up to this size are stored even when Redis is low on memory, because they are no larger than the task record
 * itself.
 */
export const SMALL_RESULT_BYTES = 1024;
/**
 * The maximum size of a result that is stored inline. Larger results are stored as separate payloads, because a group
 * may hold thousands of results. The last node's output becomes a payload only if the task has a group, status URL or
 * callback.
 */
export const MAX_INLINE_BYTES = 16 * 1024;

const OMISSIONS = {
  too_large:
    'The result exceeds 1 MiB. Return less data, or store it elsewhere and return its location.',
  not_requested:
    'The output of the last node is too large for a task without a group, status URL or callback. Return at most 16 KiB, or use Task: Complete to keep up to 1 MiB.',
  memory_limit:
    'Redis had too little free memory for the result. Raise maxmemory, or return less data.',
  not_paired:
    'The execution had several tasks, and the paired items of its last node do not show which output belongs to this one. Keep the item pairing, or set Batch Size to 1.',
  not_json:
    'The result cannot be converted to JSON. Return data without circular references or very deep nesting.',
  not_reported:
    'n8n did not report the output of the last node. After a Wait node, save successful executions or end the workflow with Task: Complete.',
  binary_data:
    'The result has only the JSON of the last node, without its files. To get them, turn on Options > Return Files in the trigger, or Options > Include Files in Task: Complete.',
  files_missing: 'The files of the result have expired or were deleted. Run the task again.',
  expired: 'The result was stored as a payload, which has expired or was deleted.',
} as const;

export type OmissionReason = keyof typeof OMISSIONS;

/** Explains why a result is missing. With the reasons `binary_data` and `files_missing`, only its files are missing. */
export interface Omission {
  /** An `OmissionReason`, or an unknown reason written by a later release. */
  readonly reason: string;
  readonly message: string;
}

export function omission(reason: string): Omission {
  const message = OMISSIONS[reason as OmissionReason] as string | undefined;
  return { reason, message: message ?? 'The result was omitted.' };
}

/** A task's result as returned to callers. If the value was stored separately, it has already been loaded. */
export interface ResultReport {
  readonly result?: Json | undefined;
  readonly result_omitted?: Omission | undefined;
  /** The payload with the result's files. `result_omitted` then says how to get them. */
  readonly files_claim?: string | undefined;
  /**
   * An allow list for the stored payloads that the result references. Readers may load only the listed payloads.
   * Without a list, every referenced payload is allowed.
   */
  readonly claims?: readonly string[] | undefined;
}

/** A result as stored in a task, group or callback. `result` may be a `ResultStub` instead of the value. */
export type StoredResult = Pick<ResultReport, 'result' | 'claims'>;

/**
 * The JSON key that marks a stored result as a placeholder (`ResultStub`) rather than the value itself. Also hard-coded
 * in `endChild.lua`.
 */
const STUB_KEY = 'agent_swarm_result';

const stubSchema = z.object({
  /**
   * `claim` points to a result that is stored separately in Redis. `until` is the earliest time at which that result
   * may expire, as Unix time in ms.
   */
  claim: z.string().optional(),
  until: z.number().optional(),
  /** The start of that result, so that the dashboard can list many without loading them. */
  excerpt: z.string().optional(),
  /**
   * The payload with the result's files, which `until` also applies to, or why they could not be stored. Either comes
   * with `omitted: binary_data`, which is all that releases before 1.4.0 read.
   */
  files: z.string().optional(),
  filesError: z.string().optional(),
  /** The result itself, if it is small enough to store inline. */
  value: z.custom<Json>().optional(),
  omitted: z.string().optional(),
  /**
   * The result is stored in this field of a group's `results` hash. It comes with `omitted: expired`, which applies once
   * the group is gone, and is all that releases before 1.4.0 read.
   */
  inGroup: z.object({ group: z.string(), nonce: z.string(), field: z.string() }).optional(),
});

export type ResultStub = z.infer<typeof stubSchema>;

export const toStub = (stub: ResultStub): Json => ({ [STUB_KEY]: stub });

export const omitted = (reason: OmissionReason): StoredResult => ({
  result: toStub({ omitted: reason }),
});

/** Returns a stub that stands for a result which a group holds. */
export const keptInGroup = (inGroup: NonNullable<ResultStub['inGroup']>): Json =>
  toStub({ omitted: 'expired', inGroup });

/**
 * Whether a value has the key that marks a result placeholder (`ResultStub`). A user's result with that key must be
 * escaped by wrapping it in a real placeholder.
 */
export const hasStubKey = (value: unknown): value is Record<typeof STUB_KEY, unknown> =>
  typeof value === 'object' && value !== null && STUB_KEY in value;

/** Parses a stored result as a placeholder (`ResultStub`). Returns undefined if the result is a plain value. */
export function stubOf({ result, claims }: StoredResult): ResultStub | undefined {
  const stub = hasStubKey(result) ? stubSchema.safeParse(result[STUB_KEY]).data : undefined;
  // A stub could be forged, because earlier releases store a workflow's output unescaped. A forged stub could point to
  // someone else's payload, so accept only the payloads listed in `claims`.
  // @compat 1.1.0 data
  return claimsOfStub(stub).every((claim) => claims?.includes(claim)) ? stub : undefined;
}

/** Returns the claims of the payloads that hold a result's JSON and its files. They expire with the result. */
export const claimsOfStub = ({ claim, files }: ResultStub = {}): string[] =>
  [claim, files].filter((one) => one !== undefined);

/** The files of a result, and where to store them. */
export interface ReturnedFiles {
  readonly store: FileStore;
  readonly files: readonly FileSource[];
}

/** What the last node of a successful execution returned for one task. */
export type TaskOutput =
  | { readonly kind: 'none' }
  /** The last node has started a sub-workflow, which may still report a result. */
  | { readonly kind: 'deferred' }
  | { readonly kind: 'omitted'; readonly reason: 'not_paired' | 'not_json' }
  | {
      readonly kind: 'json';
      readonly json: string;
      readonly hasFiles: boolean;
      /** Set if the trigger returns the files. */
      readonly files?: ReturnedFiles | undefined;
      /** The stored payloads that the task's sender has allowed the task to read. */
      readonly given: readonly string[];
      /** The key under which the payloads created by this attempt are listed: see `rememberCreated`. */
      readonly creator: string;
      /** Whether the task came through the HTTP API. */
      readonly hasStatusUrl: boolean;
    };

/** Formats the reason why a result is missing as one line, for the CLI and the dashboard. */
export const formatOmission = ({ reason, message }: Omission): string => `${message} (${reason})`;

/**
 * The result of a task: what Task: Complete reported (explicit), or else the output of the workflow's last node
 * (automatic).
 *
 * Tasks, groups and callbacks store a small result as it is. Any other result is replaced by a stub, which names its
 * payload or the reason for its omission. The stub takes the place of the value, so that earlier releases copy it to
 * groups and show it instead of dropping it.
 */

import { z } from 'zod/v4';

import type { Json } from '../core/json';

/** Results up to this size are stored however full Redis is: they need no more than the record of their task. Bytes. */
export const SMALL_RESULT_BYTES = 1024;
/** Largest automatic result of a task without a group, a status URL or a callback, in bytes. */
export const MAX_UNREQUESTED_BYTES = 4 * 1024;
/** A larger result is stored as a payload, because a group may have thousands of them. Bytes. */
export const MAX_INLINE_BYTES = 16 * 1024;

const OMISSIONS = {
  too_large:
    'The output of the last node exceeds 1 MiB. Return less data, or store it elsewhere and return its location.',
  not_requested:
    'The output of the last node exceeds 4 KiB, and the task has no group, status URL or callback. Use Task: Complete to keep it.',
  memory_limit:
    'Redis had too little free memory for the output of the last node. Raise maxmemory, or return less data.',
  not_paired:
    'The execution had several tasks, and the paired items of its last node do not show which output belongs to this one. Keep the item pairing, or set Batch Size to 1.',
  not_json: 'The output of the last node cannot be converted to JSON.',
  not_reported:
    'n8n did not report the output of the last node. After a Wait node, save successful executions or end the workflow with Task: Complete.',
  binary_data:
    'The result has only the JSON of the last node, without its files. Store them with Payload: Store, and return the claims.',
  expired: 'The result was stored as a payload, which has expired or was deleted.',
} as const;

export type OmissionReason = keyof typeof OMISSIONS;

/** Why a result is missing. With `binary_data` only its files are. */
export interface Omission {
  /** An `OmissionReason`, or one of a later release. */
  readonly reason: string;
  readonly message: string;
}

export function omission(reason: string): Omission {
  const message = OMISSIONS[reason as OmissionReason] as string | undefined;
  return { reason, message: message ?? 'The result was omitted.' };
}

/** The result as its readers get it. */
export interface ResultReport {
  readonly result?: Json | undefined;
  readonly result_omitted?: Omission | undefined;
  /** The stored payloads in the result that its readers may use, by default all that it names. */
  readonly claims?: readonly string[] | undefined;
}

/** The result as a task, a group or a callback stores it: `result` may be a stub. */
export type StoredResult = Pick<ResultReport, 'result' | 'claims'>;

/** Also known to `endChild.lua`. */
const STUB_KEY = 'agent_swarm_result';

const stubSchema = z.object({
  /** The payload with the value, and until when its task needs it (ms since 1970). */
  claim: z.string().optional(),
  until: z.number().optional(),
  /** The value, if it is small. */
  value: z.custom<Json>().optional(),
  omitted: z.string().optional(),
});

export type ResultStub = z.infer<typeof stubSchema>;

export const toStub = (stub: ResultStub): Json => ({ [STUB_KEY]: stub });

export const omitted = (reason: OmissionReason): StoredResult => ({
  result: toStub({ omitted: reason }),
});

/** A value with this key must be wrapped in a stub, or it would be read as one. */
export const hasStubKey = (value: unknown): value is Record<typeof STUB_KEY, unknown> =>
  typeof value === 'object' && value !== null && STUB_KEY in value;

/** Undefined for a plain value. */
export function stubOf({ result, claims }: StoredResult): ResultStub | undefined {
  const stub = hasStubKey(result) ? stubSchema.safeParse(result[STUB_KEY]).data : undefined;
  // Earlier releases store any value as it is, so a workflow could name a payload that it may not read.
  return stub?.claim === undefined || claims?.includes(stub.claim) ? stub : undefined;
}

/** What the last node of a successful execution returned for one task. */
export type TaskOutput =
  | { readonly kind: 'none' }
  | { readonly kind: 'omitted'; readonly reason: 'not_paired' | 'not_json' }
  | {
      readonly kind: 'json';
      readonly json: string;
      readonly hasFiles: boolean;
      /** The payloads that the task was given. */
      readonly given: readonly string[];
      /** Under which name its run remembered the payloads that it stored: see `rememberCreated`. */
      readonly creator: string;
      /** Whether the task came through the HTTP API. */
      readonly hasStatusUrl: boolean;
    };

/** One line for the CLI and the dashboard. */
export const formatOmission = ({ reason, message }: Omission): string => `${message} (${reason})`;

import { randomUUID } from 'node:crypto';
import { z } from 'zod/v4';

import { isStackOverflow, tooDeep } from '../../base/core/depth';
import { messageOf, ValidationError } from '../../base/core/errors';
import { sha256 } from '../../base/core/sha256';
import type { Attachments } from '../../base/domain/files';
import { MAX_TEXT, TRACEPARENT } from '../../base/domain/message';
import { HEADER } from '../../base/domain/names';
import { amqpName, MAX_DELAY_MS, shortString } from '../../base/domain/settings';
import { currentTime } from '../../base/core/time';
import { describeIssue, timestamp } from '../../base/core/validation';
import { fingerprint, type Identity, isTooEarly, type TaskBody } from '../../base/domain/taskBody';
import { isObject, type JsonObject } from '../../base/core/json';
import { cleanText } from '../../base/core/values/text';
import { truncate } from '../../base/core/text';
import { looksLikeClaim } from '../../base/messages/claims';
import { roundDelay } from '../../base/rabbitmq/delayQueues';

/** The ways to decide whether two dispatched tasks are duplicates. See {@link idempotencyKey}. */
const DEDUPLICATE_BY = ['content', 'task_id', 'custom'] as const;

/** Counts UTF-16 units, as a trigger does for a key. zod's `max` counts code points, and would accept a longer key. */
const text = (longest: number) =>
  z
    .string()
    .min(1, 'is empty')
    .refine(({ length }) => length <= longest, `is longer than ${longest} characters`);

const time = timestamp('is not an ISO 8601 timestamp with a time zone');

const wholeNumber = z
  .int({ error: ({ code }) => (code === 'invalid_type' ? 'is not a whole number' : undefined) })
  .min(0);

/** Rejects objects with a `toJSON` method: a Date, for example, would be serialised as a string. */
const plainObject = z.custom<JsonObject>(
  (value) => isObject(value) && typeof value.toJSON !== 'function',
  'is not a JSON object',
);

/** The schema of a request to dispatch one task. An omitted field is undefined, never an empty value. */
const requestSchema = z.object({
  to: z.discriminatedUnion(
    'kind',
    [
      z.object({ kind: z.literal('queue'), queue: amqpName }),
      z.object({ kind: z.literal('exchange'), exchange: amqpName }),
    ],
    'is neither a queue nor an exchange',
  ),
  intent: amqpName,
  /** Defaults to a new UUID. */
  taskId: text(512).optional(),
  ref: text(2048).optional(),
  tenant: text(255).optional(),
  /** Sent as the AMQP correlation ID. */
  groupId: amqpName.optional(),
  deadline: time.refine((given) => !isTooEarly(given), 'is before the year 2000').optional(),
  estimate: z
    .strictObject({
      requests: wholeNumber.optional(),
      input_tokens: wholeNumber.optional(),
      output_tokens: wholeNumber.optional(),
    })
    .optional(),
  data: plainObject.optional(),
  files: z.custom<Attachments>().optional(),
  deduplicateBy: z.enum(DEDUPLICATE_BY, 'is not a valid choice').default('content'),
  customKey: text(512).optional(),
  /** Only used with an exchange, and defaults to `intent`. May be empty, as is usual for a fanout exchange. */
  routingKey: shortString.optional(),
  /** Quorum queues in RabbitMQ 4.0 have two priority levels: 0 to 4, and 5 or more. Older versions ignore priority. */
  priority: wholeNumber.max(255).optional(),
  /** Delay before the task reaches its queue, up to 9 days. Not supported when dispatching to an exchange. */
  delayMs: z.number().min(0, 'is below 0').max(MAX_DELAY_MS, 'exceeds 9 days').optional(),
  /**
   * Earliest time at which the task reaches its queue, up to 9 days from now. If `delayMs` is also set, the later time
   * applies.
   */
  notBefore: time.optional(),
  headers: plainObject.optional(),
  /** W3C Trace Context. */
  traceparent: z.string().regex(TRACEPARENT, 'is not a W3C traceparent').optional(),
});

export type DispatchRequest = z.input<typeof requestSchema>;

export const isValidIntent = (value: unknown): boolean =>
  requestSchema.shape.intent.safeParse(value).success;

/**
 * Whether a value can be a task's `ref`. Prose that starts with `claim:` cannot, because the trigger would mistake it
 * for a reference to a stored payload.
 */
export const isValidRef = (value: unknown): boolean =>
  typeof value === 'string' &&
  requestSchema.shape.ref.safeParse(value).success &&
  !(looksLikeClaim(value) && /\s/.test(value));

/** A validated request. */
export interface ReadRequest extends Pick<
  z.output<typeof requestSchema>,
  'deduplicateBy' | 'customKey' | 'priority' | 'traceparent' | 'files'
> {
  /** Empty when the task is sent directly to a queue. `routingKey` is then the queue's name. */
  readonly exchange: string;
  readonly routingKey: string;
  readonly reference: TaskBody;
  /** Delay before the task reaches its queue, or 0 for none. */
  readonly delayMs: number;
  readonly headers: UserHeaders;
}

/** Validates and normalises a dispatch request. @throws ValidationError naming the field by its label in the editor */
export function readRequest(given: DispatchRequest): ReadRequest {
  const result = requestSchema.safeParse(given, {
    error: (issue) => (issue.input === undefined ? 'is empty' : describeIssue(issue)),
  });
  if (!result.success) throw invalidField(result.error);
  const request = result.data;
  const { to, intent, deduplicateBy, customKey, priority, traceparent, files } = request;
  return {
    exchange: to.kind === 'exchange' ? to.exchange : '',
    routingKey: to.kind === 'queue' ? to.queue : (request.routingKey ?? cleanText(intent)),
    reference: {
      task_id: request.taskId ?? randomUUID(),
      intent,
      ref: request.ref,
      tenant: request.tenant,
      group_id: request.groupId,
      deadline: request.deadline,
      estimate: request.estimate,
      data: request.data,
      // The claim is added when the files are stored.
      ...(files && {
        agent_swarm_files: {
          claims: [],
          count: files.files.length,
          bytes: files.bytes,
          sha256: files.sha256,
        },
      }),
    },
    files,
    delayMs: readDelay(request),
    headers: readHeaders(request.headers),
    deduplicateBy,
    customKey,
    priority,
    traceparent,
  };
}

/**
 * Returns a request's delay in ms. The delay may be rounded up slightly: see `roundDelay`.
 *
 * @throws ValidationError if a delayed task is sent to an exchange, because the delay queues can only deliver to a
 *   queue
 */
export function readDelay({
  to,
  delayMs = 0,
  notBefore,
}: Pick<z.output<typeof requestSchema>, 'to' | 'delayMs' | 'notBefore'>): number {
  const left = notBefore === undefined ? 0 : Date.parse(notBefore) - currentTime();
  if (left > MAX_DELAY_MS) {
    throw new ValidationError(
      'Not Before',
      'is more than 9 days from now',
      'Enter an earlier time.',
    );
  }
  const ms = Math.max(delayMs, left);
  if (ms === 0 || to.kind === 'queue') return roundDelay(ms);
  throw new ValidationError(
    'Delay',
    'cannot be used with an exchange',
    'Dispatch to a queue, or remove Delay and Not Before.',
  );
}

/** The editor label and the hint for each field, used in validation errors. */
const FIELDS: Record<string, readonly [label: string, hint: string]> = {
  to: ['Destination', 'Choose Queue or Exchange and enter its name.'],
  'to.kind': ['Destination', 'Choose Queue or Exchange and enter its name.'],
  'to.queue': ['Queue', 'Enter a queue name of at most 255 bytes.'],
  'to.exchange': ['Exchange', 'Enter an exchange name of at most 255 bytes.'],
  intent: ['Intent', 'Enter the type of work as a string of 1 to 255 bytes.'],
  taskId: ['Task ID', 'Enter a string of 1 to 512 characters, or remove the option.'],
  ref: ['Ref', 'Enter the location of the input as a string of 1 to 2,048 characters.'],
  tenant: ['Tenant', 'Enter a string of 1 to 255 characters.'],
  groupId: ['Group ID', 'Enter a string of 1 to 255 bytes.'],
  deadline: [
    'Deadline',
    'Use the format 2030-01-31T12:00:00Z, or an offset such as +02:00 instead of Z.',
  ],
  estimate: [
    'Estimate',
    'Use whole numbers for requests, input_tokens and output_tokens, and no other fields.',
  ],
  data: ['Data', 'Enter a JSON object. Wrap a list or a single value in an object.'],
  deduplicateBy: ['Deduplicate By', 'Choose Content, Task ID or Custom Key.'],
  customKey: ['Custom Key', 'Enter a string of 1 to 512 characters.'],
  routingKey: ['Routing Key', 'Enter a string of at most 255 bytes.'],
  priority: ['Priority', 'Enter a whole number from 0 to 255.'],
  delayMs: ['Delay', 'Enter a delay from 0 to 9 days.'],
  notBefore: [
    'Not Before',
    'Use the format 2030-01-31T12:00:00Z, or an offset such as +02:00 instead of Z.',
  ],
  headers: ['Headers', 'Enter a JSON object whose values are strings, numbers or booleans.'],
  traceparent: ['Traceparent', 'Use the format 00-<32 hex digits>-<16 hex digits>-<2 hex digits>.'],
};

/** Converts the first schema issue to a ValidationError that names the field by its label. */
function invalidField(error: z.core.$ZodError): ValidationError {
  const [issue] = error.issues;
  const path = (issue?.path ?? []).map(String);
  const exact = FIELDS[path.join('.')];
  const [label, hint] = exact ?? FIELDS[path[0] ?? ''] ?? ['Task', ''];
  const innerField = exact ? '' : `contains "${path.slice(1).join('.')}", which `;
  return new ValidationError(label, `${innerField}${issue?.message ?? 'is not valid'}`, hint);
}

/** User-defined message headers, limited to the value types that a headers exchange can match. */
type UserHeaders = Readonly<Record<string, string | number | boolean>>;

/** Limit on user headers. amqplib throws above 64 KiB, and a dead letter needs room to add its failure details. */
const MAX_HEADER_BYTES = 16 * 1024;

/** Header prefixes that only this package and RabbitMQ may set, because consumers trust those headers. */
const RESERVED_PREFIXES = ['x-swarm-', 'x-death', 'x-first-death-', 'x-last-death-'];
/**
 * Reserved headers that make RabbitMQ route copies to other queues. If their value is not a list, RabbitMQ closes the
 * channel, which also fails other messages.
 */
const ROUTING_HEADERS = ['CC', 'BCC'];

/** @throws ValidationError naming the header */
function readHeaders(given: JsonObject = {}): UserHeaders {
  let bytes = 0;
  for (const [name, value] of Object.entries(given)) {
    const problem = nameProblem(name) ?? valueProblem(value);
    if (problem) {
      throw new ValidationError(
        'Headers',
        `contains "${truncate(name, 80)}", which ${problem[0]}`,
        problem[1],
      );
    }
    bytes += Buffer.byteLength(name) + (typeof value === 'string' ? Buffer.byteLength(value) : 8);
  }
  if (bytes <= MAX_HEADER_BYTES) return given as UserHeaders;
  throw new ValidationError(
    'Headers',
    `is ${bytes} bytes, which exceeds the limit of ${MAX_HEADER_BYTES}`,
    'Move long values into Data.',
  );
}

type Problem = readonly [problem: string, hint: string];

function nameProblem(name: string): Problem | undefined {
  if (name === '') return ['has no name', 'Give every header a name.'];
  if (Buffer.byteLength(name) > MAX_TEXT) {
    return [`has a name longer than ${MAX_TEXT} bytes`, 'Use a shorter name.'];
  }
  const lower = name.toLowerCase();
  if (lower === 'x-idempotency-key') {
    return [
      'is set by Deduplicate By',
      'Set Deduplicate By to Custom Key, and enter the key there.',
    ];
  }
  if (lower === HEADER.sendOrder) {
    return ['is set by Dispatch', 'Remove the header, and sort the input items instead.'];
  }
  if (RESERVED_PREFIXES.some((prefix) => lower.startsWith(prefix))) {
    return ['is reserved', 'Use a name that does not start with x-swarm- or x-death.'];
  }
  if (ROUTING_HEADERS.includes(name)) {
    return [
      'is reserved by RabbitMQ',
      'Dispatch once for each queue, or bind them to an exchange.',
    ];
  }
  return undefined;
}

function valueProblem(value: unknown): Problem | undefined {
  if (typeof value === 'string' || typeof value === 'boolean') return undefined;
  if (typeof value === 'number' && Number.isFinite(value)) return undefined;
  return [
    `is ${kindOf(value)}; a header must be a string, number or boolean`,
    'Remove the header, convert it to a string, or move it into Data.',
  ];
}

function kindOf(value: unknown): string {
  if (value === null) return 'null';
  if (Array.isArray(value)) return 'a list';
  if (typeof value === 'number') return String(value);
  return typeof value === 'object' ? 'an object' : `of type ${typeof value}`;
}

/**
 * Returns the hash of a task's content. Call this before large data is replaced by a payload reference.
 *
 * @throws ValidationError when the data is not JSON
 */
export function fingerprintRequest(identity: Identity): string {
  try {
    return fingerprint(identity);
  } catch (error) {
    if (isStackOverflow(error)) throw tooDeep('Data');
    throw new ValidationError(
      'Data',
      `is not JSON: ${messageOf(error)}`,
      'Use only strings, numbers, booleans, null, arrays and objects.',
    );
  }
}

/**
 * Who requested a task. This decides which tasks with identical content are duplicates:
 * - `event`: an external event. Identical tasks are duplicates across executions, because the event may be redelivered
 *   hours later.
 * - `{ name }`: a specific requester, such as a task or execution. Identical tasks are duplicates only if the name is
 *   the same.
 */
export type Origin =
  | 'event'
  | {
      readonly name: string;
      /**
       * The requester's name as version 1.0 computed it. Set if the requester may have dispatched tasks before an
       * upgrade.
       *
       * @compat 1.0.0 data
       */
      readonly formerName?: string;
    };

/**
 * Returns a task's idempotency key. A queue runs tasks with the same key and content only once.
 *
 * The key depends on the Deduplicate By setting:
 * - `task_id`: the task ID.
 * - `custom`: the value of Custom Key.
 * - `content`: a hash of the task's content.
 *
 * With `content`, it also matters who dispatched the task:
 * - An external event: only the content is hashed.
 * - Another task: the hash includes that task's identity, so a retry of that task produces the same key.
 * - A schedule or a user: the hash includes the execution, so a daily schedule gets a new key each day.
 *
 * A task without `ref`, `data` or files has too little content to identify it. If an external event dispatched such a task,
 * the key is the task ID. In the other two cases, `callSite` is added to the hash.
 *
 * @param callSite for example, item 3 of a particular node
 * @throws ValidationError when `custom` has no value
 */
export function idempotencyKey(
  request: Pick<ReadRequest, 'reference' | 'deduplicateBy' | 'customKey'>,
  requestFingerprint: string,
  origin: Origin,
  callSite: string,
): string {
  const { reference, deduplicateBy, customKey } = request;
  switch (deduplicateBy) {
    case 'content':
      if (origin === 'event') {
        return hasContent(reference) ? requestFingerprint : reference.task_id;
      }
      return sha256(
        [requestFingerprint, origin.name, hasContent(reference) ? '' : callSite].join('\n'),
      );
    case 'task_id':
      return reference.task_id;
    case 'custom':
      if (customKey !== undefined) return customKey;
      throw new ValidationError(
        'Custom Key',
        'is empty',
        'Fill in Custom Key, or change Deduplicate By.',
      );
  }
}

function hasContent({ ref, data, agent_swarm_files: files }: Identity): boolean {
  return ref != null || files !== undefined || (data != null && Object.keys(data).length > 0);
}

/** Default limit on the length of a chain in which each task dispatches the next. A longer chain is probably a loop. */
export const MAX_ROUNDS = 20;

/**
 * Guards against workflows that dispatch tasks to each other in a loop.
 *
 * @param round the task's depth in a chain of tasks that dispatch tasks
 * @param max the maximum depth, or undefined for no limit
 * @throws ValidationError when `round` exceeds `max`
 */
export function checkRound(round: number, max: number | undefined): void {
  if (max === undefined || round <= max) return;
  throw new ValidationError(
    'Max Rounds',
    `is ${max}, and this would be round ${round} in a chain of tasks that dispatch tasks`,
    'Check whether workflows dispatch tasks to themselves or to each other in a loop. If that is intended, raise Max Rounds.',
  );
}

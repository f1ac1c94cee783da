import { decodeText, notJson, parseBody } from '../../base/messages/body';
import { isAgentSwarmError, messageOf, ValidationError } from '../../base/core/errors';
import { readTraceparent } from '../../base/domain/message';
import type { Json } from '../../base/core/json';
import { type AcceptedTask, type Intake, MAX_TASKS } from './intake';

/** An authorised request to submit tasks. It contains only plain data, so that it can be posted to a worker thread. */
export interface IntakeRequest {
  readonly queue: string;
  readonly client: string;
  /** The tenant configured for the API client, if any. It overrides any tenant in the request. */
  readonly tenant?: string | undefined;
  readonly body: ArrayBuffer;
  /** This field and the next two hold the Content-Type, Idempotency-Key and traceparent headers. */
  readonly contentType: string | undefined;
  readonly key: string | undefined;
  readonly traceparent: string | undefined;
  /** The base URL for the tasks' status URLs. */
  readonly base: string;
}

export interface IntakeResponse {
  readonly status: 202 | 400 | 413 | 503;
  readonly json: object;
  readonly headers?: Record<string, string>;
  /** Number of accepted tasks, for the metrics. */
  readonly accepted?: number;
  /** Error details for the server log. They are not sent to the client, because they can contain host names. */
  readonly problem?: string;
}

/** Reads the tasks of a request and sends them to their queue. */
export async function respondToTasks(
  intake: Intake,
  request: IntakeRequest,
): Promise<IntakeResponse> {
  try {
    const { queue, client, tenant, contentType, base } = request;
    const { tasks, isList } = readTasks(decodeText(Buffer.from(request.body), { contentType }));
    if (tasks.length > MAX_TASKS) return tooLarge(`has more than ${MAX_TASKS} tasks`);
    const results = await intake.accept(queue, tasks, {
      client,
      tenant,
      key: readKey(request.key),
      traceparent: readTraceparent(request.traceparent),
    });
    const errors = results.filter((result) => result instanceof Error);
    const [error] = errors;
    if (error && !isList) throw error;
    const accepted = results.length - errors.length;
    const responses = results.map((result) =>
      result instanceof Error ? { error: result.code } : toResponse(result, base),
    );
    if (error) {
      return { ...unavailable(error.code, { tasks: responses }), accepted, problem: error.message };
    }
    if (isList) return { status: 202, json: { tasks: responses }, accepted };
    const [response] = responses as [ReturnType<typeof toResponse>];
    // A single NDJSON line is ambiguous: the client may expect a `tasks` list or a single task. The response therefore
    // has both shapes.
    const isLines = /ndjson|jsonl/i.test(contentType ?? '');
    const json = isLines ? { ...response, tasks: [response] } : response;
    return { status: 202, json, headers: { location: response.status_url }, accepted };
  } catch (error) {
    return errorResponse(error);
  }
}

export function errorResponse(error: unknown): IntakeResponse {
  if (error instanceof ValidationError) {
    const { field, message, hint } = error;
    const name = field.toLowerCase().replaceAll(' ', '_');
    return { status: 400, json: { error: 'invalid_input', field: name, message, hint } };
  }
  const code = isAgentSwarmError(error) ? error.code : 'internal_error';
  return { ...unavailable(code), problem: messageOf(error) };
}

export function tooLarge(problem: string): IntakeResponse {
  const message = `The request ${problem}. Split it into smaller requests.`;
  return { status: 413, json: { error: 'too_large', message } };
}

const RETRY_AFTER_SECONDS = 5;

/**
 * Builds a 503 response. The task may have been published despite the error, so the client is told to retry with the
 * same idempotency key.
 */
export function unavailable(error: string, more: object = {}): IntakeResponse {
  const message = 'Send it again later, with the same Idempotency-Key.';
  const headers = { 'retry-after': String(RETRY_AFTER_SECONDS) };
  return { status: 503, json: { error, message, ...more }, headers };
}

function toResponse({ task_id, statusToken, warnings }: AcceptedTask, base: string) {
  const status_url = `${base}/tasks/${statusToken}`;
  return { task_id, status_url, ...(warnings.length > 0 && { warnings }) };
}

/** Decodes the Idempotency-Key header as UTF-8, because Node decodes headers as Latin-1. */
function readKey(header: string | undefined): string | undefined {
  const key = header && Buffer.from(header, 'latin1').toString();
  if (!key?.includes('\ufffd')) return key;
  throw new ValidationError(
    'Idempotency-Key',
    'is not UTF-8',
    'Use ASCII, or send it in the body.',
  );
}

/** Parses a request body: a single JSON task, a JSON array of tasks, or one task per line (NDJSON). */
function readTasks(text: string | undefined): {
  readonly tasks: readonly Json[];
  readonly isList: boolean;
} {
  if (text === undefined) {
    throw new ValidationError('body', 'is not UTF-8', 'Specify its charset in Content-Type.');
  }
  const json = parseBody(text);
  if (json !== undefined) return { tasks: [json].flat(), isList: Array.isArray(json) };
  const lines = text.split('\n').filter((line) => line.trim() !== '');
  const [first = ''] = lines;
  if (first === '') throw new ValidationError('body', 'is empty', 'Send a task as JSON.');
  if (parseBody(first) === undefined) {
    const isJoined = /\}\s*\{/.test(first);
    const hint = isJoined
      ? 'Send one task per line. curl -d strips line breaks: use --data-binary.'
      : 'Send a task as JSON, or one task per line (NDJSON).';
    throw new ValidationError('body', notJson(text), hint);
  }
  const tasks = lines.slice(0, MAX_TASKS + 1).map((line, index) => {
    const task = parseBody(line);
    if (task !== undefined) return task;
    const problem = `is not JSON (line ${text.split('\n').indexOf(line) + 1} of the body)`;
    throw new ValidationError(String(index), problem, 'Send one task per line.');
  });
  return { tasks, isList: true };
}

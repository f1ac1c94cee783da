import { checkData, type DataSchema } from '../../base/jsonSchema/dataSchema';
import { isObject, type JsonObject } from '../../base/core/json';
import { STATUSES } from '../../engine/tasks/records/status';
import type { IntakeSettings } from './intakeSettings';
import { ignoredTenant } from './intakeTask';

const text = (description: string, maxLength: number) => ({
  type: 'string',
  minLength: 1,
  maxLength,
  description,
});

/**
 * The documented maximum length of an idempotency key. It is below the internal limit, to leave room for the client
 * name prefix.
 */
const MAX_KEY = 400;

const TASK_FIELDS = {
  idempotency_key: text(
    'Identifies the task for deduplication. Tasks with the same key and content run once.',
    MAX_KEY,
  ),
  task_id: text('Shown in lists and logs. Defaults to the idempotency key.', MAX_KEY),
  ref: text('Location of the input, such as pg:documents/42', 2048),
  tenant: text('Customer or team', 255),
  group_id: text('Identifies a group of related tasks', 255),
  callback_url: text(
    'Receives a POST request when the task ends. Must be in the callback allowlist',
    2048,
  ),
  deadline: {
    type: 'string',
    format: 'date-time',
    description: 'A task that has not started by then is dead-lettered.',
  },
};

/** The task fields for scheduling. Only queues with the `strict` option in the intake settings accept them. */
const SCHEDULE = {
  not_before: { type: 'string', format: 'date-time', description: 'Earliest start' },
  delay: {
    type: ['number', 'string'],
    description: 'Delay before the start, in seconds or as a duration such as 15m',
  },
  priority: { type: 'integer', minimum: 0, maximum: 255 },
};

const SHOWN = 'Lists the queues available to the API key that requests this document.';

const ref = (name: string) => ({ $ref: `#/components/schemas/${name}` });
const json = (schema: object) => ({ 'application/json': { schema } });
const response = (description: string, schema: object = ref('Error')) => ({
  description,
  content: json(schema),
});
const object = (properties: object, required: readonly string[] = []) => ({
  type: 'object',
  properties,
  ...(required.length > 0 && { required }),
});
const list = (items: object) => ({ type: 'array', items });

const USAGE = object({
  calls: { type: 'number' },
  input_tokens: { type: 'integer' },
  cached_tokens: { type: 'integer', description: 'Included in the input tokens' },
  output_tokens: { type: 'integer' },
  cost_usd: { type: ['number', 'null'], description: 'Null when no price is known' },
  unpriced_calls: {
    type: 'number',
    description: 'Requests without a known price, which the cost excludes',
  },
  is_estimated: {
    const: true,
    description: 'The cost of some requests is an estimate, or shared with other tasks',
  },
  price_list_date: {
    type: 'string',
    format: 'date',
    description: 'Date of the oldest price list that was used',
  },
  unmetered_nodes: {
    ...list({ type: 'string' }),
    description: 'Paid nodes that ran unmetered. The other fields exclude their requests',
  },
});

/**
 * Builds the OpenAPI 3.1 description of the HTTP task API, with a path for each queue and a schema for each intent.
 *
 * @param own the queues that the caller may use; other queues are omitted to keep their names private
 * @param tenant the tenant that is configured for all of the caller's tasks, if any
 */
export function openApi(
  { queues }: IntakeSettings,
  own: readonly string[],
  tenant?: string,
): object {
  const fixed = tenant !== undefined && {
    tenant: text(`This field is ${ignoredTenant(tenant)}.`, 255),
  };
  const described = Object.entries(queues).filter(([queue]) => own.includes(queue));
  const data: Record<string, object> = {};
  const paths = described.map(([queue, { intents, strict }]) => {
    const more = { ...fixed, ...(strict && SCHEDULE) };
    const tasks = intents
      ? Object.entries(intents).map(([intent, schema]) => {
          const name = `Data${Object.keys(data).length + 1}`;
          data[name] = { title: `${queue}: ${intent}`, ...withinDocument(schema, name) };
          const needsData = checkData({}, schema).kind === 'invalid';
          return task({ const: intent }, ref(name), more, needsData ? ['data'] : []);
        })
      : [task(text('Kind of work', 255), { type: 'object' }, more)];
    const one = { oneOf: tasks };
    const body = { oneOf: [one, list(one)] };
    return [`/tasks/${encodeURIComponent(queue)}`, { post: send(queue, body) }] as const;
  });
  return {
    openapi: '3.1.0',
    info: { title: 'Agent Swarm tasks', version: '1', description: SHOWN },
    paths: { ...Object.fromEntries<object>(paths), '/tasks/{address}': { get: STATUS } },
    components: {
      securitySchemes: { key: { type: 'http', scheme: 'bearer' } },
      schemas: {
        ...data,
        Accepted: object(
          {
            task_id: { type: 'string' },
            status_url: { type: 'string' },
            warnings: {
              ...list({ type: 'string' }),
              description: 'Warnings about fields that have no effect or may be misspelled',
            },
          },
          ['task_id', 'status_url'],
        ),
        AcceptedList: object({ tasks: list(ref('Accepted')) }, ['tasks']),
        Error: object(
          {
            error: { type: 'string', description: 'Code, such as invalid_input' },
            field: { type: 'string', description: 'The invalid field' },
            message: { type: 'string' },
            hint: { type: 'string' },
            tasks: {
              ...list({ type: 'object' }),
              description:
                'Only for a partially accepted list: the acceptance or error of each task',
            },
          },
          ['error', 'message'],
        ),
        Ended: {
          allOf: [ref('Status')],
          ...object({
            task_id: { type: 'string' },
            queue: { type: 'string' },
            client: { type: 'string', description: 'The API client that sent the task' },
          }),
        },
        Status: object(
          {
            state: { type: 'string', enum: [...new Set(Object.values(STATUSES))] },
            attempt: {
              type: 'integer',
              description: 'Number of the current or last attempt; 0 before the first',
            },
            first_seen: TIME,
            ended_at: TIME,
            due_at: { ...TIME, description: 'When the task is retried, or its wait ends' },
            result: { description: 'The output of the last node, or the result of Task: Complete' },
            result_omitted: {
              ...object({ reason: { type: 'string' }, message: { type: 'string' } }, [
                'reason',
                'message',
              ]),
              description: 'Why the result, or a part of it, is missing',
            },
            reason: { type: 'string', description: 'Why the task was dead-lettered' },
            message: { type: 'string', description: 'The last error' },
            progress: {
              ...object({ percent: { type: 'integer' }, message: { type: 'string' }, at: TIME }, [
                'at',
              ]),
              description: 'The latest progress that the workflow reported for this attempt',
            },
            usage: {
              ...USAGE,
              description: "Usage and cost of the task's LLM requests; absent if it made none",
            },
            swarm_usage: {
              ...USAGE,
              description:
                'Usage and cost including all subtasks, at any depth; absent if the subtasks made no LLM request',
            },
          },
          ['state', 'attempt'],
        ),
      },
    },
  };
}

const TIME = { type: 'string', format: 'date-time' };

const task = (intent: object, data: object, more: object, required: readonly string[] = []) =>
  object({ intent, data, ...TASK_FIELDS, ...more }, ['intent', ...required]);

/**
 * Adapts a JSON Schema for embedding in the OpenAPI document: rebases local `$ref`s on the document root, and converts
 * tuple `items` to draft 2020-12's `prefixItems`.
 */
function withinDocument({ schema }: DataSchema, name: string): object {
  const { $schema: _draft, $id, ...rules } = schema;
  const id = typeof $id === 'string' ? $id : '';
  const root = `#/components/schemas/${name}`;
  const rewritten = JSON.stringify(rules, (key, value: unknown) => {
    if (key === '$ref' && typeof value === 'string') {
      const local = value.startsWith(id) ? value.slice(id.length) : value;
      return /^(#\/|#?$)/.test(local) ? root + local.slice(1) : value;
    }
    if (!isObject(value) || !Array.isArray(value.items)) return value;
    const { items: prefixItems, additionalItems: items = true, ...others } = value;
    return { ...others, prefixItems, items };
  });
  return JSON.parse(rewritten) as JsonObject;
}

const send = (queue: string, body: object) => ({
  summary: `Send tasks to ${queue}`,
  security: [{ key: [] }],
  parameters: [
    {
      name: 'Idempotency-Key',
      in: 'header',
      schema: text('Idempotency key. The tasks of a list get <key>-0, <key>-1, ...', MAX_KEY - 4),
    },
  ],
  requestBody: {
    required: true,
    content: { ...json(body), 'application/x-ndjson': { schema: { type: 'string' } } },
  },
  responses: {
    // `anyOf` rather than `oneOf`, because the response to a single NDJSON line matches both schemas.
    202: response('Accepted and queued', { anyOf: [ref('Accepted'), ref('AcceptedList')] }),
    400: response('A field is invalid; nothing was sent'),
    401: response('The API key is missing or invalid'),
    403: response('The client is not allowed to use this queue'),
    404: response('Queue not found'),
    413: response('The request is too large'),
    415: response('The body is compressed'),
    503: response('The queue is full, or RabbitMQ or Redis is unavailable: retry later'),
  },
  callbacks: {
    ended: {
      '{$request.body#/callback_url}': {
        post: {
          requestBody: { content: json(ref('Ended')) },
          responses: {
            '2XX': {
              description:
                'Acknowledges the callback. Failed callbacks are retried for three days, except after HTTP 410.',
            },
          },
        },
      },
    },
  },
});

const STATUS = {
  summary: 'Get the status of a task',
  parameters: [{ name: 'address', in: 'path', required: true, schema: { type: 'string' } }],
  responses: {
    200: response('The task status', ref('Status')),
    404: response('Invalid status URL'),
    503: response('Redis is unavailable: retry later'),
  },
};

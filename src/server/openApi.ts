import { checkData, type DataSchema } from '../domain/dataSchema';
import { isObject, type JsonObject } from '../core/json';
import { ignoredTenant, type IntakeSettings } from './intake';

const text = (description: string, maxLength: number) => ({
  type: 'string',
  minLength: 1,
  maxLength,
  description,
});

/** Less than a key may have, because the name of the client is added. */
const MAX_KEY = 400;

const TASK_FIELDS = {
  idempotency_key: text('Names the task. Tasks with the same key and content run once.', MAX_KEY),
  task_id: text('Shown in lists and logs. The key by default.', MAX_KEY),
  ref: text('Where the input is, such as pg:documents/42', 2048),
  tenant: text('Customer or team', 255),
  group_id: text('Names tasks that belong together', 255),
  callback_url: text('Gets a POST when the task has ended, if n8n may call it', 2048),
  deadline: {
    type: 'string',
    format: 'date-time',
    description: 'A task that has not started by then is dead-lettered.',
  },
};

/** Fields that only queues with `strict` have. */
const SCHEDULE = {
  not_before: { type: 'string', format: 'date-time', description: 'Earliest start' },
  delay: { type: ['number', 'string'], description: 'The same as seconds, or such as 15m' },
  priority: { type: 'integer', minimum: 0, maximum: 255 },
};

const SHOWN = 'Has the queues of the API key that it is requested with.';

const STATES = [
  ...['queued', 'running', 'retrying', 'waiting'],
  ...['done', 'dead_lettered', 'canceled'],
];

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
  cached_tokens: { type: 'integer', description: 'Part of the input tokens' },
  output_tokens: { type: 'integer' },
  cost_usd: { type: ['number', 'null'], description: 'Null when no price is known' },
  unpriced_calls: {
    type: 'number',
    description: 'Requests without a known price, which the cost lacks',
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
    description: 'Paid nodes that ran unmetered. The other fields lack their requests',
  },
});

/**
 * The OpenAPI 3.1 description of the intake: a path for each queue, with the schema of each intent.
 *
 * @param own the queues that the caller may use; the names of others are not for everybody
 * @param tenant the caller's fixed tenant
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
            warnings: { ...list({ type: 'string' }), description: 'Fields with unusual names' },
          },
          ['task_id', 'status_url'],
        ),
        AcceptedList: object({ tasks: list(ref('Accepted')) }, ['tasks']),
        Error: object(
          {
            error: { type: 'string', description: 'Code, such as invalid_input' },
            field: { type: 'string', description: 'The field that is wrong' },
            message: { type: 'string' },
            hint: { type: 'string' },
            tasks: {
              ...list({ type: 'object' }),
              description:
                'Only for a list that was sent in part: each task is accepted, or has an error',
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
            state: { type: 'string', enum: STATES },
            attempt: {
              type: 'integer',
              description: 'Number of the current or last run; 0 before the first',
            },
            first_seen: TIME,
            ended_at: TIME,
            due_at: { ...TIME, description: 'When it is tried again, or its wait ends' },
            result: { description: 'The output of the last node, or the result of Task: Complete' },
            result_omitted: {
              ...object({ reason: { type: 'string' }, message: { type: 'string' } }, [
                'reason',
                'message',
              ]),
              description: 'Why the result, or a part of it, is missing',
            },
            reason: { type: 'string', description: 'Why it was dead-lettered' },
            message: { type: 'string', description: 'The last error' },
            progress: {
              ...object({ percent: { type: 'integer' }, message: { type: 'string' }, at: TIME }, [
                'at',
              ]),
              description: 'What the workflow reported last about this attempt',
            },
            usage: {
              ...USAGE,
              description: 'What its LLM requests used; absent when there was none',
            },
            swarm_usage: {
              ...USAGE,
              description:
                'The same together with all tasks that it fanned out, at any depth; absent when these made no LLM request',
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
 * A schema as it must be in the document: its local references begin at the root of the document, and lists of items are
 * written as in draft 2020-12.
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
      schema: text('Key of the task. A list gets <key>-0, <key>-1, ...', MAX_KEY - 4),
    },
  ],
  requestBody: {
    required: true,
    content: { ...json(body), 'application/x-ndjson': { schema: { type: 'string' } } },
  },
  responses: {
    // Not oneOf: one line of NDJSON is answered with both.
    202: response('In the queue', { anyOf: [ref('Accepted'), ref('AcceptedList')] }),
    400: response('A field is wrong; nothing was sent'),
    401: response('The API key is missing or wrong'),
    403: response('The client may not use this queue'),
    404: response('There is no such queue'),
    413: response('The request is too large'),
    415: response('The body is compressed'),
    503: response('The queue is too long or a server is unavailable: send it again later'),
  },
  callbacks: {
    ended: {
      '{$request.body#/callback_url}': {
        post: {
          requestBody: { content: json(ref('Ended')) },
          responses: {
            '2XX': { description: 'Received. Otherwise it comes again for three days.' },
          },
        },
      },
    },
  },
});

const STATUS = {
  summary: 'Ask for the state of a task',
  parameters: [{ name: 'address', in: 'path', required: true, schema: { type: 'string' } }],
  responses: {
    200: response('Its state', ref('Status')),
    404: response('No address of a task'),
    503: response('Redis is unavailable: ask again later'),
  },
};

import type { IExecuteFunctions } from 'n8n-workflow';

import { isObject } from '../../../../src/internal';
import { field } from '../../../lib/forms/fields';
import { defaultsOf } from '../../../lib/forms/versions';

/* Request headers can contain secrets, and they differ between the repeats of one event. */

export const webhookHeadersOption = field.choice(
  'Webhook Headers',
  "Whether the default Data includes the request headers of a Webhook node's item",
  {
    choices: {
      omit: ['Leave Out', 'Keeps secrets, such as Authorization, out of queues and prompts'],
      send: ['Send', 'For a worker that reads them'],
    },
    ...defaultsOf('webhookHeaders'),
    show: { '/childrenFrom': ['items'] },
  },
);

export function hasDefaultData(context: IExecuteFunctions): boolean {
  const { data } = context.getNode().parameters;
  return typeof data === 'string' && data.replace(/\s/g, '') === '={{$json}}';
}

/** Returns `data` itself unless it is the item of a Webhook node. */
export function withoutWebhookHeaders(data: unknown): unknown {
  if (!isObject(data) || !['params', 'query', 'headers'].every((name) => isObject(data[name])))
    return data;
  const { headers: _headers, ...others } = data;
  return others;
}

import type { IExecuteFunctions } from 'n8n-workflow';

import { httpAdapter } from '../../../../../../nodes/lib/metering/http/adapter';
import { forgetMissing, isMissing } from '../../../../../../nodes/lib/n8nInternals/access/report';

afterEach(forgetMissing);

const request = () => Promise.resolve('as it was');
const getNode = () => ({ name: 'HTTP', type: 'n8n-nodes-base.httpRequest' });

test.each([
  ['are frozen', { getNode, helpers: Object.freeze({ request }) }],
  ['may be shared with other runs', Object.create({ getNode, helpers: { request } }) as object],
])(
  "if a node's HTTP helpers %s, the node runs unmetered and the incompatibility is reported",
  async (_how, given) => {
    const context = given as IExecuteFunctions;
    const output = [[{ json: {} }]];
    expect(await httpAdapter.execute?.(undefined as never, context, async () => output)).toBe(
      output,
    );
    expect(context.helpers).toEqual({ request });
    expect(isMissing('request_helpers')).toBe(true);
  },
);

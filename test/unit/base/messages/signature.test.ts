import { createSecretKey } from 'node:crypto';

import { signedMessage, withoutForgedHeaders } from '../../../../src/base/messages/signature';

const key = { id: 'known', secret: createSecretKey(Buffer.alloc(32, 1)) };
const keys = new Map([[key.id, key]]);
const outgoing = {
  exchange: '',
  routingKey: 'work',
  messageId: 'm',
  properties: {},
  body: Buffer.from('{}'),
  headers: { 'x-swarm-attempt': 2 },
};
const arrived = { redelivered: false, tag: { epoch: 0, number: 0 } };

test.each([
  ['a table without a prototype', Object.create(null)],
  ['a table that shadows toString and valueOf', { toString: 1, valueOf: 1 }],
])(
  'a forged message with %s in a header has its x-swarm headers stripped without an error',
  (_name, table) => {
    const { headers } = signedMessage(outgoing, key);
    const forged = { ...outgoing, ...arrived, headers: { ...headers, 'x-swarm-group': table } };
    expect(withoutForgedHeaders(forged, keys).headers).toEqual({ 'x-swarm-rights': '[]' });
    const whole = { ...outgoing, ...arrived, headers };
    expect(withoutForgedHeaders(whole, keys)).toBe(whole);
  },
);

import { IllegalOperationError } from 'amqplib';

import { ClosedError, UnavailableError } from '../../../../src/base/core/errors';
import { brokerSchema } from '../../../../src/base/domain/settings';
import { brokerCause, lossCause } from '../../../../src/base/rabbitmq/errors';

const settings = brokerSchema.parse({ hosts: [{ host: 'rabbit-1', port: 5672 }] });

test.each([
  ['from an ended channel', new Error('Channel ended, no reply will be forthcoming')],
  ['from a closing channel', new IllegalOperationError('Channel closed', '')],
  ['from a socket', Object.assign(new Error('read ECONNRESET'), { code: 'ECONNRESET' })],
  ['from several sockets', Object.assign(new AggregateError([]), { code: 'ECONNREFUSED' })],
])('an error %s is classified as temporary', (_whose, error) => {
  expect(brokerCause(error, settings)).toBeInstanceOf(UnavailableError);
});

test.each([
  ['RangeError', new RangeError('Invalid array length')],
  ['TypeError', new TypeError('headers is undefined')],
  ['ClosedError', new ClosedError('closed')],
])('a %s is rethrown instead of being treated as a connection error', (_name, error) => {
  expect(() => brokerCause(error, settings)).toThrow(error);
});

test('a lost connection is classified as temporary, even if amqplib failed to parse a frame', () => {
  expect(lossCause(new TypeError('Unexpected type tag "?"'), settings)).toMatchObject({
    code: 'disconnected',
  });
});

test.each([
  ['reached maximum (10) of consumers per channel', /Raise consumer_max_per_channel/],
  [
    "number of channels opened on node 'rabbit@a' has reached the maximum allowed limit of (5)",
    /channel_max_per_node/,
  ],
  [
    "access to vhost '/' refused for user 'guest': connection limit (20) is reached",
    /max-connections/,
  ],
  ["attempt to reuse consumer tag 'a'", /RabbitMQ's log/],
])('AMQP error 530 "%s" is temporary, and gets a matching hint', (reason, hint) => {
  const closed = `Connection closed: 530 (NOT-ALLOWED) with message "NOT_ALLOWED - ${reason}"`;
  expect(lossCause(new Error(closed), settings)).toMatchObject({
    name: 'UnavailableError',
    message: expect.stringContaining(reason),
    hint: expect.stringMatching(hint),
  });
});

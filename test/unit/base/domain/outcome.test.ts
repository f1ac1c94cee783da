import { type RunError, errorTypeOf, parseOutcome } from '../../../../src/base/domain/outcome';

test('a dead-letter outcome with an unknown reason from a newer release is still parsed as a dead letter', () => {
  const text = '{"message":"unfit","reason":"of_tomorrow"}';
  expect(parseOutcome('dead_letter', text)).toEqual({ kind: 'dead_letter', message: 'unfit' });
});

test.each<[type: string, error: Partial<RunError>]>([
  ['429', { httpStatus: 429, code: 'rate_limited' }],
  ['ECONNRESET', { code: 'ECONNRESET' }],
  ['Error', {}],
  ['Error', { code: 'You asked: why?' }],
  ['_OTHER', { code: 'You asked: why?', name: 'My very own error' }],
  ['_OTHER', { name: 'x'.repeat(65) }],
])('the telemetry error type is %s, never free text, for the error %j', (type, error) => {
  expect(errorTypeOf({ name: 'Error', message: 'sk-secret', ...error })).toBe(type);
});

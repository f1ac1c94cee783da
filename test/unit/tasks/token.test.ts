import fc from 'fast-check';

import { readToken, writeToken } from '../../../src/tasks/token';

test('a delivery token contains queue, key, fence and fingerprint, whatever characters they have', () => {
  fc.assert(
    fc.property(
      fc.string(),
      fc.string(),
      fc.maxSafeNat(),
      fc.stringMatching(/^[0-9a-f]{64}$/),
      (queueId, key, fence, fingerprint) => {
        const token = readToken(writeToken(queueId, { key, fence }, fingerprint));
        expect(token).toEqual({
          test: false,
          queueId,
          key,
          fence,
          fingerprint: fingerprint.slice(0, 16),
        });
      },
    ),
  );
});

test.each([undefined, 7, '', 'hello', Buffer.from('[2,"s","k",1,"f"]').toString('base64url')])(
  '%p is not a delivery token, and the error names the field Delivery',
  (text) => {
    expect(() => readToken(text)).toThrow(/Delivery/);
  },
);

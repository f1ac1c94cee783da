import * as fc from 'fast-check';

import { readToken, tokenOf, writeToken } from '../../../../src/base/redis/deliveryToken';

test('readToken decodes the fields that writeToken encoded in a delivery token', async () => {
  await fc.assert(
    fc.property(
      fc.string(),
      fc.string(),
      fc.maxSafeNat(),
      fc.stringMatching(/^[0-9a-f]{64}$/),
      (queueId, key, fence, fingerprint) => {
        const token = readToken(writeToken(tokenOf(queueId, { key, fence }, fingerprint)));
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
  '%p is rejected as a delivery token, with an error that names the Delivery field',
  (text) => {
    expect(() => readToken(text)).toThrow(/Delivery/);
  },
);

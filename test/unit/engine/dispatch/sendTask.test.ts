import * as fc from 'fast-check';

import { MAX_REFERENCE_BYTES } from '../../../../src/base/domain/names';
import { dispatchSchema } from '../../../../src/base/domain/settings';
import { fingerprint } from '../../../../src/base/domain/taskBody';
import { type DispatchRequest, readRequest } from '../../../../src/engine/dispatch/request';
import { encodeBody, encodeWithoutData, prepare } from '../../../../src/engine/dispatch/sendTask';

const request = (more: Partial<DispatchRequest> = {}) =>
  readRequest({ to: { kind: 'queue', queue: 'work' }, intent: 'extract', ...more });

test('a message body never exceeds 64 KiB, because data above the threshold is offloaded to Redis', async () => {
  const filler = fc.constantFrom('x', '\u0001', '€');
  const threshold = fc.integer({ min: 1024, max: 65_536 });
  await fc.assert(
    fc.property(filler, fc.nat(80_000), threshold, (sign, length, above) => {
      const { reference } = request({
        taskId: sign.repeat(512),
        ref: sign.repeat(2048),
        tenant: sign.repeat(255),
        groupId: sign.repeat(85),
        data: { text: sign.repeat(length) },
      });
      const { body, offload } = encodeBody(reference, above, true);
      expect(offload).toBe(body.length > above);
      const sent = offload ? encodeWithoutData(reference, 'claim:1') : body;
      expect(sent.length).toBeLessThanOrEqual(MAX_REFERENCE_BYTES);
      const { data, ...rest } = JSON.parse(body.toString()) as Record<string, unknown>;
      expect(data).toEqual(reference.data);
      const stored = offload ? { data_claim: 'claim:1' } : { data };
      expect(JSON.parse(sent.toString())).toEqual({ ...rest, ...stored });
    }),
    { numRuns: 50 },
  );
});

test('intent and tenant are trimmed in the message, but the content hash uses the untrimmed values for compatibility', () => {
  const names = { intent: 'extract ', tenant: ' acme' };
  const to = { kind: 'exchange', exchange: 'agents' } as const;
  const prepared = prepare(request({ ...names, to }), dispatchSchema.parse({}));
  expect(JSON.parse(prepared.body.toString())).toMatchObject({ intent: 'extract', tenant: 'acme' });
  expect(prepared.request.routingKey).toBe('extract');
  expect(prepared.fingerprint).toBe(fingerprint(names));
});

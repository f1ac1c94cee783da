import type { IncomingHttpHeaders } from 'node:http';

import { HOUR_MS } from '../../../../src/base/core/time';
import { GIVE_UP_MS, judge } from '../../../../src/engine/callbacks/retryPolicy';

const after = (status: number, headers: IncomingHttpHeaders = {}, ageMs = 0, random = 0.5) =>
  judge({ kind: 'response', status, headers }, ageMs, random);

test.each([
  ['60', 60_000],
  ['1.5', 1500],
  ['Sun, 06 Nov 1994 08:50:37 GMT', 60_000],
  ['Sunday, 06-Nov-94 08:50:37 GMT', 60_000],
  ['Sun Nov  6 08:50:37 1994', 60_000],
  ['9'.repeat(400), HOUR_MS],
  ['Fri, 31 Dec 9999 23:59:59 GMT', HOUR_MS],
  ['Sun, 06 Nov 1994 08:00:00 GMT', 0],
  ['0', 0],
  ['-5', 0],
  ['soon 2999', 0],
])(
  'HTTP 429 with "Retry-After: %.40s" pauses callbacks to that receiver for %i ms, measured from the Date header',
  (text, ms) => {
    const verdict = after(429, { 'retry-after': text, date: 'Sun, 06 Nov 1994 08:49:37 GMT' });
    expect(verdict).toMatchObject({ next: 'retry', health: 'throttling', pauseMs: ms });
    expect(verdict.retryInMs).toBeGreaterThanOrEqual(ms);
  },
);

test('Retry-After on an HTTP 500 delays only the failed callback, not other callbacks to the same receiver', () => {
  expect(after(500, { 'retry-after': '60' })).toMatchObject({ pauseMs: 0, retryInMs: 60_000 });
});

test.each([
  [0, 1000, 3000],
  [HOUR_MS, HOUR_MS / 4, 0.75 * HOUR_MS],
  [48 * HOUR_MS, 3 * HOUR_MS, 9 * HOUR_MS],
])(
  "the retry delay grows with a callback's age (age %i ms, delay %i to %i ms)",
  (ageMs, least, most) => {
    expect([0, 1].map((random) => after(500, {}, ageMs, random).retryInMs)).toEqual([least, most]);
  },
);

test('the last attempt to deliver a callback is made after exactly three days', () => {
  expect(after(500, {}, GIVE_UP_MS - 5000)).toMatchObject({ next: 'retry', retryInMs: 5000 });
  expect(after(500, {}, GIVE_UP_MS).next).toBe('expired');
});

import { Deferrals } from '../../../../../../src/engine/consumer/admission/scheduler/deferrals';

const HOUR_MS = 3_600_000;
const LONGEST = 0.999;

function deferMany(deferrals: Deferrals, backlogKey: string, count: number, now = 0): number {
  for (let n = 1; n < count; n += 1) deferrals.defer(backlogKey, now, 0.5);
  return deferrals.defer(backlogKey, now, LONGEST);
}

test('tasks in a small backlog are deferred for under two seconds, even while a large backlog waits for minutes', () => {
  const deferrals = new Deferrals(HOUR_MS);
  expect(deferMany(deferrals, 'large', 10_000)).toBeGreaterThan(150_000);
  expect(deferMany(deferrals, 'small', 20)).toBeLessThanOrEqual(1600);
});

test('the deferral delay grows as a backlog ages, and shrinks once the deferred tasks are redelivered', () => {
  const deferrals = new Deferrals(HOUR_MS);
  deferMany(deferrals, 'slow', 100);
  expect(deferrals.defer('slow', 400_000, LONGEST)).toBeGreaterThan(80_000);
  for (let n = 0; n < 101; n += 1) deferrals.returned('slow');
  expect(deferrals.defer('slow', 400_000, LONGEST)).toBeLessThanOrEqual(10_000);
});

test.each([
  ['15 minutes', HOUR_MS, 900_000],
  ['the declared delay queues allow', 60_000, 60_000],
])('no task is deferred for longer than %s', (_name, declaredMs, maxMs) => {
  const delayMs = deferMany(new Deferrals(declaredMs), 'huge', 100_000);
  expect(delayMs).toBeLessThanOrEqual(maxMs);
  expect(delayMs).toBeGreaterThan(0.8 * maxMs);
});

test('prune() forgets deferred tasks that never came back, so the next task gets a short delay', () => {
  const deferrals = new Deferrals(HOUR_MS);
  deferMany(deferrals, 'gone', 1000);
  deferrals.prune(HOUR_MS);
  expect(deferrals.defer('gone', HOUR_MS, LONGEST)).toBeLessThanOrEqual(1600);
});

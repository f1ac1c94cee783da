import { replayAdvice } from '../../../../src/operations/monitoring/advice';

test.each([
  [
    'Send: no (cannot_continue)',
    'If the finished writes may run again, replay the task from the start.',
  ],
  [
    'Wait: no end (wait_timeout)',
    'To send new links for an approval, replay the task from the start.',
  ],
  ['Send: HTTP 400: no', 'Fix the cause, then replay it.'],
])('the advice for the cause "%s" is "%s"', (cause, advice) => {
  expect(replayAdvice(cause, 1, 0)).toBe(advice);
});

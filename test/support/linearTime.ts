import { cpuMs } from './cpuTime';

/** Builds an input of the given length, and returns the function to time. */
type Prepare = (length: number) => () => unknown;

/**
 * Whether one input of size `length` takes roughly as much CPU time as 100 inputs of size `length / 100`. A quadratic
 * algorithm would take 100 times as long. Choose a `length` for which that is well over 200 ms.
 */
export function takesLinearTime(length: number, prepare: Prepare): boolean {
  const short = prepare(length / 100);
  const inParts = cpuMs(() => {
    for (let part = 0; part < 100; part += 1) short();
  });
  const limitMs = 5 * inParts + 200;
  return cpuMs(prepare(length), limitMs) < limitMs;
}

export function expectLinearTime(length: number, prepare: Prepare): void {
  expect(takesLinearTime(length, prepare)).toBe(true);
}

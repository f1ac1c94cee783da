/**
 * Asserts that one input of the given length takes about as much CPU time as 100 inputs of a hundredth of it. Quadratic
 * time would make it 100 times as long.
 *
 * @param prepare builds an input of a length, and returns the work to measure
 */
export function expectLinearTime(length: number, prepare: (length: number) => () => unknown): void {
  const cpuOf = (parts: number) => {
    const work = prepare(length / parts);
    const began = process.cpuUsage();
    for (let part = 0; part < parts; part += 1) work();
    return process.cpuUsage(began).user;
  };
  const inParts = cpuOf(100);
  expect(cpuOf(1)).toBeLessThan(5 * inParts + 200_000);
}

import * as fc from 'fast-check';

test('a property test that names no seed runs the same cases each time', async () => {
  const casesOfRun = async () => {
    const cases: number[] = [];
    await fc.assert(fc.property(fc.nat(), (value) => void cases.push(value)));
    return cases;
  };
  const first = await casesOfRun();
  expect(new Set(first).size).toBeGreaterThan(1);
  expect(await casesOfRun()).toEqual(first);
});

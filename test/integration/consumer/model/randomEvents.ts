import * as fc from 'fast-check';

/** Something that happens in a simulation. It does nothing when its subject does not exist. */
export interface ModelEvent<Simulation> {
  happen(simulation: Simulation): Promise<void> | void;
  toString(): string;
}

/** Returns the function that defines an event with random parameters. */
export function eventsFor<Simulation>() {
  return <T extends object>(
    name: string,
    parameters: { [K in keyof T]: fc.Arbitrary<T[K]> },
    act: (simulation: Simulation, given: T) => Promise<void> | void,
  ): fc.Arbitrary<ModelEvent<Simulation>> =>
    fc.record(parameters).map((given) => ({
      happen: (simulation) => act(simulation, given),
      toString: () => `\n${name} ${JSON.stringify(given)}`,
    }));
}

/** Counts from the latest. */
export const pick = <T>(some: readonly T[], back: number): T | undefined =>
  some.at(-1 - (back % some.length));

export const index = fc.nat({ max: 5 });

export const mostly = <const T>(usual: T, ...others: T[]) =>
  fc.oneof({ weight: 2, arbitrary: fc.constant(usual) }, fc.constantFrom(...others));

export const weighted = <T>(weight: number, arbitrary: fc.Arbitrary<T>) => ({ weight, arbitrary });

/** Removes the sources of chance and real time that fake timers leave, until the mocks are restored. */
export function makeRepeatable(): void {
  // The jitter of retries would make a case unrepeatable.
  jest.spyOn(Math, 'random').mockReturnValue(0.5);
  // Jest does not simulate the timer of this signal.
  jest.spyOn(AbortSignal, 'timeout').mockImplementation((ms) => {
    const controller = new AbortController();
    setTimeout(() => controller.abort(), ms);
    return controller.signal;
  });
}

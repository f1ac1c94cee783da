import * as fc from 'fast-check';

import type { RetryFrom } from '../../../src/base/failures/startingPoint';
import { modelRuns, SEED } from '../../support/jest/seed';
import { type Design, designs } from './blocks';
import { describeScenario, faultsAt, findViolations } from './rules';
import { type Ending, type Scenario, useSimulation } from './simulation';
import type { Fault } from './trial';

const { MODEL_PATH } = process.env;
/** A workflow takes seconds, and a minute on a busy machine. A test therefore has only a few, to stay within its time limit. */
const WORKFLOWS = 4;
const TESTS = MODEL_PATH ? 1 : Math.ceil(modelRuns(32) / WORKFLOWS);
/** A workflow is run several times for each of its steps, so the time grows with the square of their number. */
const MAX_POINTS = 50;
/** How many tasks of each workflow get several faults anywhere, and how many get them at neighbouring requests. */
const SERIES = 8;
/** The number of faults of about two requests. */
const NEARBY = 12;

const simulation = useSimulation();

const isCrash = ({ kind }: Fault) => kind === 'crash_before' || kind === 'crash_after';
const isOfService = ({ kind }: Fault) => kind === 'unavailable' || kind === 'busy';

/**
 * Returns series of two or three faults, in the order of the workflow. A later fault would not happen at an earlier step,
 * because that step is kept.
 *
 * @param span how many neighbours in `faults` a series is taken from
 */
function seriesOf(faults: readonly Fault[], count: number, span = faults.length) {
  if (faults.length === 0) return [];
  const width = Math.min(span, faults.length);
  const offsets = fc.array(fc.nat(width - 1), { minLength: 2, maxLength: 3 });
  const positionOf = ({ at }: Fault) => faults.findIndex((fault) => fault.at === at);
  const series = fc.tuple(fc.nat(faults.length - width), offsets).map(([first, some]) => {
    const chosen = some.flatMap((offset) => faults[first + offset] ?? []);
    return chosen.sort((one, other) => positionOf(one) - positionOf(other));
  });
  return Array.from({ length: count }, () => series);
}

/**
 * Disturbs every point. All faults at all points would leave time for only a few workflows, so each point gets a sample
 * of its faults: one at a node, and at a request one crash, one error, and one service error under Failed Node.
 */
async function scenariosOf({ points }: Ending, seed: number): Promise<Scenario[]> {
  const faults = points.flatMap(faultsAt);
  const ofRequests = faults.filter(({ at }) => at.of === 'request');
  const oneOf = (some: readonly Fault[]) =>
    some.length === 0 ? [] : [fc.constantFrom(...some).map((fault) => [fault])];
  const lastWrite = points.flatMap((point) => {
    const all = faultsAt(point);
    if (point.of === 'node') return oneOf(all);
    return [...oneOf(all.filter(isCrash)), ...oneOf(all.filter((fault) => !isCrash(fault)))];
  });
  const failedNode = points.flatMap((point) => oneOf(faultsAt(point).filter(isOfService)));
  const under = (retryFrom: RetryFrom | undefined) => (some: fc.Arbitrary<Fault[]>) =>
    fc.record({
      faults: some,
      retryFrom: fc.constant(retryFrom),
      prunes: fc.boolean(),
      isWorker: fc.boolean(),
    });
  const all = [
    ...[...lastWrite, ...seriesOf(faults, SERIES), ...seriesOf(ofRequests, SERIES, NEARBY)].map(
      under(undefined),
    ),
    ...[...failedNode, ...seriesOf(faults.filter(isOfService), 2)].map(under('failed_node')),
  ];
  return (await fc.sample(fc.noBias(fc.tuple(...all)), { seed, numRuns: 1 })).flat();
}

test.each(Array.from({ length: TESTS }, (_none, at) => SEED + at))(
  `a task makes the same writes and has the same result, whichever step fails or crashes (${WORKFLOWS} workflows, seed %d)`,
  async (testSeed) => {
    const check = async (design: Design, seed: number) => {
      const [expected] = (await simulation().run(design, [{ faults: [] }])) as [Ending];
      expect(expected.record).toMatchObject({ state: 'done', attempts: '0' });
      fc.pre(expected.points.length <= MAX_POINTS);
      const scenarios = await scenariosOf(expected, seed);
      const endings = await simulation().run(design, scenarios);
      const violations = endings.flatMap((ending, at) => {
        const scenario = scenarios[at] as Scenario;
        const broken = findViolations(design, expected, ending);
        if (ending.faults.length === 0) broken.push('no fault has happened');
        return broken.length > 0 ? `${describeScenario(scenario)}: ${broken.join('; ')}` : [];
      });
      expect(violations.slice(0, 5)).toEqual([]);
    };
    await fc.assert(fc.property(designs, fc.noShrink(fc.nat()), check), {
      seed: testSeed,
      numRuns: WORKFLOWS,
      ...(MODEL_PATH && { path: MODEL_PATH, endOnFailure: true }),
    });
  },
);

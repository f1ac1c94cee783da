import { type Design, flatten } from './blocks';
import type { Ending, Scenario } from './simulation';
import { type Fault, type FaultKind, type Point, withoutRandoms } from './trial';

/** Returns the faults after which a task must still end as if nothing had happened. */
export function faultsAt(at: Point): Fault[] {
  const kinds: FaultKind[] = ['crash_before'];
  // Only a write leaves anything behind, but the journal may treat any node differently once it has run.
  if (at.isWrite || at.of === 'node') kinds.push('crash_after');
  if (!at.continues) kinds.push('error');
  if (!at.continues && at.of === 'request') kinds.push('unavailable', 'busy', 'rejected');
  if (!at.continues && at.of === 'request' && at.isWrite) kinds.push('lost_response');
  return kinds.map((kind) => ({ kind, at }));
}

/** Compares a disturbed task with the undisturbed one, and returns the rules that it has broken. */
export function findViolations(design: Design, expected: Ending, ending: Ending): string[] {
  const { state, failure, history } = ending.record;
  if (state !== 'done') return [`the task is ${state}: ${failure ?? history}`];
  const violations = [
    ...compareWrites(expected, ending),
    ...findChangedValues(design, expected, ending),
  ];
  for (const read of [resultOf, failedStepsOf]) {
    if (read(ending) !== read(expected))
      violations.push(`the task has ${read(ending)} instead of ${read(expected)}`);
  }
  if (ending.hasJournal) violations.push('the journal has outlasted the task');
  return violations;
}

export const resultOf = ({ record }: Ending): string => withoutRandoms(record.result ?? '');

/** The errors that the workflow has gone past, without their messages, which can name an execution. */
function failedStepsOf({ record }: Ending): string {
  const [, ...steps] = (record.failed_steps ?? '').split(/(?="kind")/);
  return steps.map((step) => step.match(/"(?:kind|node|count)":[^,}]+/g)?.join()).join(' ');
}

/** Each write happens as often as in the undisturbed run, and once more for each time that it was in flight. */
function compareWrites(expected: Ending, ending: Ending): string[] {
  const bodies = [...expected.writes, ...ending.writes].map(({ body }) => withoutRandoms(body));
  return [...new Set(bodies)].flatMap((body) => {
    const [due = [], made = []] = [expected, ending].map(({ writes }) =>
      writes.filter((write) => withoutRandoms(write.body) === body),
    );
    const certain = made.filter(({ mayRepeat }) => !mayRepeat);
    const isRight = made.length >= due.length && certain.length <= due.length;
    return isRight ? [] : `"${body}" was written ${made.length} times instead of ${due.length}`;
  });
}

/**
 * A random value, such as a key or the ID of a new record, is the same in all writes and in the result. That includes
 * both copies of a write in flight, so that a server can deduplicate them, unless a repeated read has changed its input.
 */
function findChangedValues(design: Design, expected: Ending, ending: Ending): string[] {
  const hasChangingRead = flatten(design.blocks).some(({ kind }) => kind === 'token');
  const [due, found] = [expected, ending].map(({ writes, record }) => {
    const bound = writes.filter(({ mayRepeat }) => !(mayRepeat && hasChangingRead));
    const trails = record.result?.match(/item\d[^"\\]*/g) ?? [];
    return valuesByOrigin([...bound.map(({ body }) => body), ...trails]);
  });
  return [...(found ?? [])].flatMap(([origin, { size }]) =>
    size > (due?.get(origin)?.size ?? 1) ? `"${origin}" has had ${size} values` : [],
  );
}

/** The origin of a random value is the trail up to it. */
function valuesByOrigin(trails: readonly string[]): Map<string, Set<string>> {
  const values = new Map<string, Set<string>>();
  for (const trail of trails) {
    for (const { 0: value, index } of trail.matchAll(/~\d+/g)) {
      const origin = withoutRandoms(trail.slice(0, index));
      values.set(origin, (values.get(origin) ?? new Set<string>()).add(value));
    }
  }
  return values;
}

export function describeScenario({ faults, ...settings }: Scenario): string {
  const texts = faults.map(({ kind, at }) => `${kind} at ${at.of} "${at.name}" #${at.occurrence}`);
  return `${texts.join(', then ')} ${JSON.stringify(settings)}`;
}

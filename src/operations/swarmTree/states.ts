/**
 * The states of a task in a swarm.
 *
 * - `too_late`: the task succeeded only after its parent had stopped waiting, so the parent did not get the result.
 * - `unpublished`: no queue accepted the task.
 * - `unfinished`: the task has not ended, but its exact state is unknown because its record was not read or has
 *   expired.
 */
export const SWARM_TASK_STATES = [
  'done',
  'too_late',
  'dead_lettered',
  'unpublished',
  'canceled',
  'running',
  'retrying',
  'waiting',
  'unfinished',
  'queued',
] as const;

export type SwarmTaskState = (typeof SWARM_TASK_STATES)[number];

export const isFailure = (state: SwarmTaskState | undefined): boolean =>
  state === 'dead_lettered' || state === 'unpublished' || state === 'too_late';

export const isFinished = (state: SwarmTaskState | undefined): boolean =>
  state === 'done' || state === 'canceled' || isFailure(state);

export const isProblem = (state: SwarmTaskState): boolean =>
  state === 'retrying' || isFailure(state);

export type SwarmProgress = Readonly<Record<SwarmTaskState | 'total' | 'finished', number>>;

export function progressOf(
  groups: readonly { readonly states: readonly SwarmTaskState[] }[],
): SwarmProgress {
  const counts = Object.fromEntries(SWARM_TASK_STATES.map((state) => [state, 0])) as Record<
    SwarmTaskState,
    number
  >;
  for (const { states } of groups) for (const state of states) counts[state] += 1;
  const sumOf = (states: readonly SwarmTaskState[]) =>
    states.reduce((sum, state) => sum + counts[state], 0);
  return {
    ...counts,
    total: sumOf(SWARM_TASK_STATES),
    finished: sumOf(SWARM_TASK_STATES.filter(isFinished)),
  };
}

import type { FC } from 'hono/jsx';

import { REPLAY_STARTS, type ReplayStart } from '../../../base/failures/startingPoint';
import type { DeadLetterSummary } from '../../../engine/deadLetters/deadLetter';
import {
  type DeadLetterSteps,
  readDeadLetterSteps,
} from '../../../operations/monitoring/keptSteps';
import type { Dashboard } from '../dashboard';
import { type FormFields, oneOf } from '../forms';
import { Radios } from '../ui/controls';

/** Returns undefined for Automatic. */
export const startOf = ({ start }: FormFields): ReplayStart | undefined =>
  start ? oneOf('start', start, REPLAY_STARTS) : undefined;

/** Reads the journal in the dead letter's own queue, which is not the selected queue in a shared dead-letter queue. */
export async function readStepsOf(
  dashboard: Dashboard,
  { id, queue, key }: DeadLetterSummary,
): Promise<DeadLetterSteps | undefined> {
  const { queueId } = (await dashboard.queues()).find((each) => each.queue === queue) ?? {};
  if (queueId === undefined || key === null) return undefined;
  return await dashboard.withRedis((redis) => readDeadLetterSteps(redis, { queueId, key }, id));
}

interface StartProps {
  readonly start: ReplayStart | undefined;
  /** Whether the replay is for one task. */
  readonly isSingle: boolean;
  /** The steps of that task, if they are stored. */
  readonly steps: DeadLetterSteps | undefined;
}

function describeDefault({ isSingle, steps }: StartProps): string {
  if (!isSingle)
    return 'A task continues if it ran with Retry From at Last Write, unless the workflow ended it itself. Any other task starts over, as does one whose steps are no longer stored.';
  if (!steps) return 'This task starts over, because none of its steps are stored.';
  return `This task ${steps.byDefault === 'continue' ? 'continues' : 'starts over'}.`;
}

export const StartChoice: FC<StartProps> = (props) => (
  <Radios
    label="Where to start"
    name="start"
    value={props.start}
    options={[
      ['', 'Automatic', describeDefault(props)],
      [
        'continue',
        'Continue',
        'Finished writes do not run again. A task whose steps are not stored stays dead-lettered.',
      ],
      ['start_over', 'Start over', 'Every node runs again, including finished writes.'],
    ]}
  />
);
